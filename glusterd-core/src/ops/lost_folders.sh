# Looks the folders of one brick up through a mount of its volume. It fails unless all sets were up all the time and each folder is made.
#
# Arguments:
#   1  an empty folder for the mounts, with the volfile of the brick's client at its name and `.vol`; both are removed
#   2  a file to lock: a former daemon's script may still run
#   3  the log of the clients
#   4  the greatest depth
#   5  a brick of this node whose folders are passed over, or nothing
#   the rest: where the client of the volume gets its volfile
set -u
export LC_ALL=C own=$5 volume=/proc/self/fd/3
mounts=$1 lock=$2 log=$3 depth=$4
shift 5

client() {
  # Under this name it does not count as a user's mount.
  timeout 45 /usr/sbin/glusterfs --process-name lost-folders --no-root-squash --use-readdirp=no -l "$log" "$@" 4>&-
}

# The mounts are detached at once, and end with the script.
command exec 4>"$lock" && flock -n 4 && mkdir "$mounts/brick" "$mounts/volume" &&
  client --read-only --volfile "$mounts.vol" "$mounts/brick" && client "$@" "$mounts/volume" &&
  command exec 3<"$mounts/volume" && cd "$mounts/brick"
failed=$?
for it in brick volume; do
  /bin/umount -l "$mounts/$it"
  rmdir "$mounts/$it"
done
rm "$mounts.vol"
rmdir "$mounts" "${mounts%/*}"
[ $failed = 0 ] || exit

# Prints how often sets have come or gone, if all are up. A client mounts also without its bricks.
changes() {
  graph=$volume/.meta/graphs/active
  stat -f . >/dev/null &&
    ! grep -qsE '^(up|subvolume_status.*) = 0' $graph/*-dht/private $graph/*-replicate-*/private $graph/*-disperse-*/private &&
    grep '^gen = ' $graph/*-dht/private
}

# A path that is too long for the brick is looked up, and not looked for.
each='for it; do
  if [ -z "$own" ] || [ $((${#own} + ${#it})) -gt 4000 ]; then
    stat "$volume/$it" >/dev/null
  elif [ ! -d "$own/$it" ] && stat "$volume/$it" >/dev/null && [ ! -d "$own/$it" ] && [ -d "$it" ]; then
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
