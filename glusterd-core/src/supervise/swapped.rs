//! Which brick of its volume a folder was when it ran last.
//!
//! All bricks of a volume carry the same id, so GlusterFS serves two disks that are mounted in each other's place, as happens with
//! `/dev/sdX` in `/etc/fstab`. Clients then read files twice, or put wrong fragments together. See docs/decisions/0137.

use super::disk_reads::{DISK_TIMEOUT, disk_of, no_answer};
use super::folder_history::FolderHistory;
use super::lost_disk::lost_disk;
use super::supervisor::Supervisor;
use crate::host::{BRICK_ID_BYTES_MAX, BRICK_ID_FILE, Host, NotedBrick, VolumeIdCheck, reason};
use crate::model::{Brick, Kind, Volume};
use crate::store::View;
use std::io;
use std::sync::Arc;

fn brick_id_file(brick: &Brick) -> String {
    format!("{}/{BRICK_ID_FILE}", brick.path)
}

fn is_arbiter(volume: &Volume, brick: &Brick) -> bool {
    let at = volume.bricks.iter().position(|it| it.id == brick.id);
    at.is_some_and(|at| volume.layout.is_arbiter(at))
}

/// `folder`: [`Host::folder_identity`] of the brick's root.
fn brick_id_text(volume: &Volume, brick: &Brick, folder: &str) -> String {
    format!("{} {} {} {}\n{folder}\n", volume.id, brick.id, brick.node, brick.path)
}

fn is_at(noted: &NotedBrick<'_>, brick: &Brick) -> bool {
    noted.path == brick.path && noted.node == brick.node.to_string()
}

/// Whether the note is of the volume, and of another brick in another place: one with another id, or one that `brick` has replaced.
fn is_of_other(noted: &NotedBrick<'_>, volume: &Volume, brick: &Brick) -> bool {
    // A snapshot has the notes of its origin, and fragments that are behind are known by their versions.
    let has_replaced =
        brick.resets > 0 && brick.mount.is_none() && volume.layout.kind == Kind::Replicate;
    noted.volume_id == volume.id.to_string()
        && (noted.id != brick.id || has_replaced)
        && !is_at(noted, brick)
}

/// Whether clients would get wrong data from `folder` as the `brick`. The very folder of another brick was moved by mistake,
/// also within a set: what is to be healed is noted by brick id. A copy of a full brick of the same set was made on purpose.
fn is_wrong_for(noted: &NotedBrick<'_>, volume: &Volume, brick: &Brick, folder: &str) -> bool {
    let place = |id: &str| volume.bricks.iter().position(|it| it.id == id);
    let layout = &volume.layout;
    let has_other_data = place(noted.id).zip(place(&brick.id)).is_some_and(|(was, here)| {
        layout.kind == Kind::Disperse
            || was / layout.leaf() != here / layout.leaf()
            || layout.is_arbiter(was)
    });
    (has_other_data && noted.id != brick.id) || noted.folder == folder
}

/// As `HOST:PATH`.
fn noted_spec(noted: &NotedBrick<'_>, volume: &Volume) -> String {
    let beside = volume.bricks.iter().find(|it| it.node.to_string() == noted.node);
    format!("{}:{}", beside.map_or(noted.node, |it| &it.host), noted.path)
}

/// The other brick of the volume whose files the folder of `brick` has, as `HOST:PATH`. Waits as long as the disk does.
///
/// # Errors
/// Its note cannot be read.
pub async fn swapped_with(
    host: &dyn Host,
    volume: &Volume,
    brick: &Brick,
) -> io::Result<Option<String>> {
    if volume.layout.kind == Kind::Distribute {
        // No other brick has the files of this one, so it is not kept down for what cannot be read.
        return Ok(removed_brick_in(host, volume, brick).await.unwrap_or_default());
    }
    let text = host.text_if_there(&brick_id_file(brick), BRICK_ID_BYTES_MAX).await?;
    let noted = NotedBrick::parse(&text).filter(|noted| is_of_other(noted, volume, brick));
    let Some(noted) = noted else {
        // The files do not count replacements, so a view of them alone, or a pool of stock's daemon, has none.
        return Ok(match volume.layout.kind == Kind::Replicate && brick.mount.is_none() {
            true => removed_brick_in(host, volume, brick).await.unwrap_or_default(),
            false => None,
        });
    };
    let folder =
        host.folder_identity(&brick.path).await.unwrap_or_else(|_| noted.folder.to_owned());
    Ok(is_wrong_for(&noted, volume, brick, &folder).then(|| noted_spec(&noted, volume)))
}

/// The removed or replaced brick whose very folder has come up in the place of another one. Bricks that a volume without copies still has can stand
/// in for each other, since their folders say which files they have. A folder with which `brick` was added is served too.
async fn removed_brick_in(
    host: &dyn Host,
    volume: &Volume,
    brick: &Brick,
) -> io::Result<Option<String>> {
    let text = host.text_if_there(&brick_id_file(brick), BRICK_ID_BYTES_MAX).await?;
    let is_of_other =
        |noted: &NotedBrick<'_>| noted.volume_id == volume.id.to_string() && !is_at(noted, brick);
    let Some(noted) = NotedBrick::parse(&text).filter(is_of_other) else { return Ok(None) };
    // A brick that was added at the same path later has begun its history anew. Of another node's brick there is none here.
    if let Some(there) = volume.bricks.iter().find(|it| is_at(&noted, it)) {
        let ran = FolderHistory::read(host, volume, there).await?;
        if there.node != brick.node || !ran.is_some_and(|it| it.has_only_others(noted.folder)) {
            return Ok(None);
        }
    }
    let folder = host.folder_identity(&brick.path).await?;
    let ran = FolderHistory::read(host, volume, brick).await?;
    let has_come_up = noted.folder == folder && ran.is_some_and(|it| it.ends_with_other(&folder));
    Ok(has_come_up.then(|| noted_spec(&noted, volume)))
}

impl Supervisor {
    /// Why the brick cannot be started now, if its folder lacks the mark or does not answer. The note is read as well, since a start reads it next.
    ///
    /// # Errors
    /// The folder has another mark.
    pub(super) async fn check_mark(
        &self,
        view: &View,
        volume: &Volume,
        brick: &Brick,
    ) -> Result<Option<String>, String> {
        let (host, path, note, mark) =
            (self.host.clone(), brick.path.clone(), brick_id_file(brick), view.mark_of(volume));
        let read = async move {
            host.text_of(&note, BRICK_ID_BYTES_MAX).await;
            host.check_volume_id(&path, mark.0.as_bytes()).await
        };
        match self.disk_reads.within(disk_of(volume, brick), DISK_TIMEOUT, read).await {
            Some(VolumeIdCheck::Ours) => Ok(None),
            Some(VolumeIdCheck::Missing(why)) => {
                Ok(Some(format!("{why}. {}", lost_disk(volume, brick))))
            }
            Some(VolumeIdCheck::Other(why)) => Err(why),
            None => Ok(Some(no_answer(brick))),
        }
    }

    /// # Errors
    /// The folder has the files of another brick of the volume, does not say, or another folder has been this brick since it ran.
    pub(super) async fn refuse_swapped(
        &self,
        volume: &Volume,
        brick: &Brick,
    ) -> Result<(), String> {
        let why = match swapped_with(&*self.host, volume, brick).await {
            Ok(Some(other)) if volume.layout.kind == Kind::Distribute => {
                return Err(format!(
                    "{} has the files of the brick {other}, which was removed from the volume: clients would miss files, or read old \
                     ones. Mount each disk at its own place, and erase neither before that. If the files are meant to be here: rm {}",
                    brick.path,
                    brick_id_file(brick)
                ));
            }
            Ok(Some(other)) => format!(
                "has the files of the brick {other}, and clients would read wrong data from it. Mount each disk at its own place"
            ),
            Ok(None) if self.was_replaced(volume, brick).await => {
                "is a disk that another one has replaced here, and clients would read old files from it. Mount that one".to_owned()
            }
            Ok(None) => return Ok(()),
            Err(error) => format!(
                "may have the files of another brick: its {BRICK_ID_FILE} cannot be read ({}). Check the disk",
                reason(&error)
            ),
        };
        let (name, spec, path) = (&volume.name, brick.spec(), &brick.path);
        // 'rm -r *' leaves every file below .glusterfs, where healing finds it and takes it for up to date.
        let keep = match self.host.file_of_volume(path, None).await {
            Ok(None) => "The files are still in its folder .glusterfs".to_owned(),
            _ if volume.layout.arbiter > 0 && !is_arbiter(volume, brick) => format!(
                "Never keep the files of an arbiter here: they have no data. If others are meant to be here: rm {}",
                brick_id_file(brick)
            ),
            _ => format!("If the files are meant to be here: rm {}", brick_id_file(brick)),
        };
        Err(format!(
            "{path} {why}. To have it healed instead, which takes other bricks of its set that run, put an empty folder or disk there and \
             run 'gluster volume reset-brick {name} {spec} {spec} commit force'. Do not erase this one: it may have the only copy of some \
             files. {keep}"
        ))
    }

    /// Whether the brick's folder is the very one that has run last as this brick. What it has missed is noted on the other copies.
    pub async fn has_run_last(&self, volume: &Volume, brick: &Brick) -> bool {
        self.noted_folder(volume, brick).await.is_some() && !self.was_replaced(volume, brick).await
    }

    /// The folder's identity, if its note says that it has run as this brick.
    async fn noted_folder(&self, volume: &Volume, brick: &Brick) -> Option<String> {
        let folder = self.host.folder_identity(&brick.path).await.ok()?;
        let noted = self.host.text_of(&brick_id_file(brick), BRICK_ID_BYTES_MAX).await;
        (noted == brick_id_text(volume, brick, &folder)).then_some(folder)
    }

    /// Whether the very folder has run as this copy, and another one after it. Nothing marks what it has missed: that was healed to the other.
    async fn was_replaced(&self, volume: &Volume, brick: &Brick) -> bool {
        // The log tells of a history that cannot be read when the brick runs: the system's disk is no reason to keep it down.
        let Ok(Some(ran)) = FolderHistory::read(&*self.host, volume, brick).await else {
            return false;
        };
        volume.layout.kind == Kind::Replicate
            && ran.has_several()
            && self.noted_folder(volume, brick).await.is_some_and(|it| ran.has_replaced(&it))
    }

    /// For a brick that runs; the note of another brick stays, for its next start. Nobody waits for this: the disk may hang.
    pub(super) fn note_brick_id(&self, volume: Arc<Volume>, brick: &Brick) {
        let (host, brick) = (self.host.clone(), brick.clone());
        tokio::spawn(async move {
            let (path, file) = (&brick.path, brick_id_file(&brick));
            let written = async {
                if let Some(other) = swapped_with(&*host, &volume, &brick).await? {
                    tracing::error!(
                        "{path} runs with the files of the brick {other}, as {file} says: clients may read wrong data"
                    );
                    return Ok(());
                }
                let folder = host.folder_identity(path).await?;
                let text = brick_id_text(&volume, &brick, &folder);
                if host.text_of(&file, BRICK_ID_BYTES_MAX).await != text {
                    host.write(&file, text.as_bytes()).await?;
                }
                match FolderHistory::read(&*host, &volume, &brick).await? {
                    Some(ran) => ran.add(&*host, &folder).await,
                    None => Ok(()),
                }
            };
            if let Err(error) = written.await {
                tracing::warn!(file, %error, "a disk that is mounted in this one's place will not be noticed");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::numbered;
    use super::*;
    use crate::model::Layout;

    const COPIES: Layout = Layout { kind: Kind::Replicate, replica: 3, ..Layout::DISTRIBUTE };

    fn six(layout: Layout) -> Volume {
        Volume { layout, ..numbered(&["/0", "/1", "/2", "/3", "/4", "/5"]) }
    }

    /// For the noted folder itself, and for a copy of it.
    fn is_wrong(volume: &Volume, here: usize, text: &str) -> [bool; 2] {
        let brick = &volume.bricks[here];
        let noted = NotedBrick::parse(text).filter(|noted| is_of_other(noted, volume, brick));
        ["noted", "copy"]
            .map(|folder| noted.as_ref().is_some_and(|it| is_wrong_for(it, volume, brick, folder)))
    }

    #[test]
    fn a_moved_folder_is_wrong_and_a_copy_if_it_has_other_data() {
        let check = |layout: Layout, here: usize, noted: usize, want: [bool; 2]| {
            let volume = six(layout);
            let text = brick_id_text(&volume, &volume.bricks[noted], "noted");
            assert_eq!(is_wrong(&volume, here, &text), want, "{layout:?} {here} {noted}");
        };
        check(COPIES, 1, 1, [false, false]);
        check(COPIES, 0, 2, [true, false]);
        check(COPIES, 0, 3, [true, true]);
        check(Layout { arbiter: 1, ..COPIES }, 0, 2, [true, true]);
        check(
            Layout { kind: Kind::Disperse, disperse: 3, ..Layout::DISTRIBUTE },
            0,
            1,
            [true, true],
        );
        assert_eq!(is_wrong(&six(COPIES), 0, ""), [false, false], "after a power cut");
    }

    #[tokio::test]
    async fn bricks_without_copies_stand_in_for_each_other() {
        for (layout, is_swapped) in [(COPIES, true), (Layout::DISTRIBUTE, false)] {
            let (volume, host) = (six(layout), crate::host::fake::FakeHost::new(5));
            let (here, noted) = (&volume.bricks[0], &volume.bricks[3]);
            let text = brick_id_text(&volume, noted, "noted");
            host.write(&brick_id_file(here), text.as_bytes()).await.unwrap();
            assert_eq!(swapped_with(&host, &volume, here).await.unwrap().is_some(), is_swapped);
        }
    }

    #[test]
    fn a_note_counts_after_its_brick_was_replaced_or_removed() {
        let mut volume = six(COPIES);
        let text = brick_id_text(&volume, &volume.bricks[3], "noted");
        volume.bricks[3].path = "/new".to_owned();
        assert_eq!(is_wrong(&volume, 0, &text), [true, true]);
        assert_eq!(is_wrong(&volume, 3, &text), [false, false], "the disk has got another path");
        volume.bricks[3].resets = 1;
        assert_eq!(is_wrong(&volume, 3, &text), [true, false], "the replaced disk is back");
        volume.bricks.truncate(3);
        assert_eq!(is_wrong(&volume, 0, &text), [true, false]);
        volume.bricks[0].path = "/3".to_owned();
        assert_eq!(is_wrong(&volume, 0, &text), [false, false], "the place is used again");
    }
}
