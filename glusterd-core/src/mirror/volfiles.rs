//! Volfiles in the tree: those of each volume, and those of services that serve several.

use super::disk::{self, Names};
use super::tree::{Mirror, Report};
use crate::model::{Release, Volume};
use crate::store::View;
use crate::volgen::{self, ServiceVolfile, Spec};
use std::io;
use std::path::Path;

/// The name of the volfile beside it, if `path` is the link that `supervise/renamed.rs` makes for a brick's former name.
fn linked_volfile(path: &Path) -> Option<String> {
    let target = std::fs::read_link(path).ok()?.into_os_string().into_string().ok()?;
    (target.ends_with(".vol") && !target.contains('/')).then_some(target)
}

/// Volfiles are not flushed. A power cut can leave one empty, or with zeros where its text had not reached the disk.
fn is_cut_short(path: &Path) -> bool {
    std::fs::read(path).is_ok_and(|text| text.is_empty() || text.contains(&0))
}

/// A brick of 11 that starts with the volfile of 10 takes no later one, since those have a further translator.
fn is_of_former_release(path: &Path, release: Release) -> bool {
    release.major > Release::default().major
        && std::fs::read(path).is_ok_and(|text| !volgen::is_brick_of_release(&text, release))
}

/// Whether the volume's file of that name tells mounts or their proxy which bricks to write to.
fn is_of_clients(volume: &Volume, file: &str) -> bool {
    let mut specs = volgen::specs(volume).into_iter();
    specs.any(|it| {
        matches!(it, Spec::Client { .. } | Spec::Gfproxyd) && volgen::file_name(volume, it) == file
    })
}

impl Mirror {
    /// Writes those volfiles anew that a power cut has spoilt, and those of this node's bricks that are of a former release. `view`: of
    /// these files, for the time without the coordination service.
    pub fn restore_volfiles(&self, view: &View) -> Report {
        let (mut report, facts) = (Report::default(), self.facts(view));
        let mut restore = |path: &Path, text: Result<String, _>| {
            let text = text.map(|text| self.filtered(path, text)).map_err(io::Error::other);
            report.note(path, text.and_then(|text| disk::put(path, text)));
        };
        for volume in view.volumes.values().chain(view.snapshot_volumes()) {
            for spec in volgen::specs(volume) {
                let path = self.files_of(volume).join(volgen::file_name(volume, spec));
                let is_own = matches!(spec, Spec::Brick(at) if volume.bricks[at].node == view.me);
                if is_cut_short(&path) || is_own && is_of_former_release(&path, view.release) {
                    restore(&path, volgen::graph(volume, spec, &facts).map(|it| it.text()));
                }
            }
        }
        for service in ServiceVolfile::ALL {
            let path = self.work.join(service.path());
            if is_cut_short(&path) {
                let graph = volgen::service_graph(&view.volumes, service, &facts);
                restore(&path, graph.map(|it| it.text()));
            }
        }
        self.set_behind(&report);
        report
    }

    /// Writes the volfiles of everything in `view`, and nothing else.
    pub fn regenerate(&self, view: &View) -> Report {
        let mut report = Report::default();
        for volume in view.volumes.values() {
            self.volfiles(view, volume, &mut report);
        }
        self.services(view, &mut report);
        report
    }

    pub(super) fn volfiles(&self, view: &View, volume: &Volume, report: &mut Report) {
        let dir = self.files_of(volume);
        // Without new ones the old ones stay: they describe a graph that worked.
        let Some(files) = report.note(&dir, volgen::files(volume, &self.facts(view))) else {
            return;
        };
        let mut changed = false;
        // As stock: written for a snapd that is to run, and left alone while the volume is stopped.
        let snapd = volgen::file_name(volume, Spec::Snapd);
        for (name, text) in &files {
            if *name == snapd && !volume.is_started() {
                continue;
            }
            let path = dir.join(name);
            let text = self.write_clock.without(|| self.filtered(&path, text.clone()));
            // The node may have got a former name back.
            let done = match linked_volfile(&path) {
                Some(_) => disk::remove(&path).and_then(|_| disk::put(&path, text)),
                None => disk::put(&path, text),
            };
            if done.is_err() && is_of_clients(volume, name) {
                // The next daemon would hand out the former text for the version in `info`. A missing one is made for whoever asks.
                // The failed write is reported below, whether or not the removal works.
                let _removed_if_possible = disk::remove(&path);
            }
            // What cannot be written is served all the same, and clients have to hear of it.
            changed |= report.note(&path, done).unwrap_or(true);
        }
        let keep: Names = files.iter().map(|(name, _)| name.clone()).collect();
        let is_left = |name: &str| {
            name.ends_with(".vol")
                && linked_volfile(&dir.join(name)).is_none_or(|it| !keep.contains(&it))
        };
        let gone = disk::sweep(&dir, &keep, is_left);
        changed |= report.note(&dir, gone).unwrap_or(false);
        if changed {
            report.volumes.insert(volume.name.clone());
        }
    }

    pub(super) fn services(&self, view: &View, report: &mut Report) {
        let facts = self.facts(view);
        for service in ServiceVolfile::ALL {
            let path = self.work.join(service.path());
            // The signer and the scrubber work on this node's bricks alone.
            let has_work = |volume: &Volume| {
                service == ServiceVolfile::Quotad || volume.local_bricks(view.me).next().is_some()
            };
            let is_needed = view.volumes.values().any(|it| service.serves(it) && has_work(it));
            let done = if is_needed {
                match volgen::service_graph(&view.volumes, service, &facts) {
                    Ok(graph) => disk::put(
                        &path,
                        self.write_clock.without(|| self.filtered(&path, graph.text())),
                    ),
                    Err(error) => Err(io::Error::other(error)),
                }
            } else {
                disk::remove(&path)
            };
            if report.note(&path, done) != Some(false) {
                report.services.push(service);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Observed;
    use super::*;
    use crate::host::VolfileFilters;
    use crate::supervise::sample;
    use std::os::unix::fs::PermissionsExt;

    /// The filter notes the version that a start would find if the daemon died while it runs.
    #[test]
    fn a_volume_has_its_new_version_only_once_it_has_the_volfiles_of_that() {
        let dir = tempfile::tempdir().unwrap();
        let [work, filters, seen] = ["work", "filters", "seen"].map(|name| dir.path().join(name));
        std::fs::create_dir(&filters).unwrap();
        let mirror = Mirror::new(&work, None).with_filters(VolfileFilters::in_folder(&filters));
        let write = |version, bricks: &[&str]| {
            let volume = Volume { version, ..sample::volume("v", bricks) };
            let view = sample::view(vec![volume.clone()]);
            mirror.volume(&view, &volume, &Observed::default(), &mut Report::default());
        };
        write(1, &["/a"]);
        let script = format!(
            "#!/bin/sh\ngrep ^version= {}/vols/v/info >> {}\n",
            work.display(),
            seen.display()
        );
        std::fs::write(filters.join("note"), script).unwrap();
        std::fs::set_permissions(filters.join("note"), PermissionsExt::from_mode(0o755)).unwrap();
        write(2, &["/a", "/b"]);
        let seen = std::fs::read_to_string(seen).unwrap();
        assert!(seen.lines().all(|line| line == "version=1"), "{seen}");
    }
}
