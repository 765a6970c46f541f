# Looks the folders of one brick up through mounts of its volume. It fails unless all sets were up all the time and the brick that is
# passed over has got each folder. Whether other bricks have is not checked.
#
# Arguments:
#   1  an empty folder for the mounts, with the volfile of the brick's client at its name and `.vol`; both are removed
#   2  a file to lock: a former daemon's script may still run
#   3  the log of the clients
#   4  the greatest depth
#   5  a brick of this node whose folders are passed over, or nothing
#   6  the volume's volfile for rebalancing
#   7  the name of its top translator
#
# A client that has made a folder on a set takes its owner and mode away if it looks it up again before another client has
# (`cli/second_set.rs`). So each folder is looked up through two clients in a row. FUSE asks twice, which their cache absorbs.
set -u
export LC_ALL=C own=$5 volfile=$6 first=/proc/self/fd/5 second=/proc/self/fd/6
mounts=$1 lock=$2 log=$3 depth=$4 top=$7

client() {
  # Under this name, and without a daemon, it does not count as a user's mount.
  mkdir "$mounts/$1" &&
    timeout 45 /usr/sbin/glusterfs --process-name lost-folders --no-root-squash --use-readdirp=no -l "$log" --volfile "$2" "$mounts/$1" 4>&-
}

with_cache() {
  cat <&7 &&
    printf 'volume %s-md-cache\n type performance/md-cache\n option md-cache-timeout 60\n subvolumes %s\nend-volume\n' "$top" "$top"
}

# The mounts are detached at once, and end with the script.
command exec 4>"$lock" 7<"$volfile" && flock -n 4 && with_cache >"$mounts/vol" &&
  client brick "$mounts.vol" && client first "$mounts/vol" && client second "$mounts/vol" &&
  command exec 5<"$mounts/first" 6<"$mounts/second" && cd "$mounts/brick"
failed=$?
for it in brick first second; do
  /bin/umount -l "$mounts/$it"
  rmdir "$mounts/$it"
done
rm "$mounts.vol" "$mounts/vol"
rmdir "$mounts" "${mounts%/*}"
[ $failed = 0 ] || exit

# Prints how often sets have come or gone, if all are up. A client mounts also without its bricks.
changes() {
  stat -f . >/dev/null || return
  for graph in $first/.meta/graphs/active $second/.meta/graphs/active; do
    ! grep -qsE '^(up|subvolume_status.*) = 0' $graph/*-dht/private $graph/*-replicate-*/private $graph/*-disperse-*/private &&
      grep '^gen = ' $graph/*-dht/private || return
  done
}

# Clients with former bricks would give folders a layout that lacks the new ones, so a new volfile ends the walk. So does a second client
# that fails. A path that is too long for the brick is looked up, and not looked for.
each='end() { echo is not made; kill $PPID; exit; }
look() { stat "$first/$it" >/dev/null && { stat "$second/$it" >/dev/null || [ ! -d "$it" ] || end; }; }
for it; do
  [ "$volfile" -ef /proc/self/fd/7 ] || end
  if [ -z "$own" ] || [ $((${#own} + ${#it})) -gt 4000 ]; then
    look
  elif [ ! -d "$own/$it" ] && look && [ ! -d "$own/$it" ] && [ -d "$it" ]; then
    echo is not made
  fi
done; true'

# Sharding makes `.shard` again by itself. `find` can take a brick that has gone for empty folders.
walk() {
  /usr/bin/find . -maxdepth "$depth" -path ./.shard -prune -o -type d -exec /bin/sh -c "$each" sh {} +
  [ $? -le 1 ] || echo is not made
}

before=$(changes) || exit
missed=$(walk 2>&1 | grep -c 'is not \(connected\|made\)$')
[ "$missed" = 0 ] && [ "$(changes)" = "$before" ]
