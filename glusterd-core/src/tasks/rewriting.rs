//! Writes volumes anew that lack a sweep of the pool, and forgets sweeps that no record lacks.
//!
//! Pure. Nothing that anyone sees changes: the view shows the sweeps on top of the records already.
//! See docs/decisions/0022.

use crate::model::{Global, Volume};
use crate::options::fit_one_change;
use crate::store::{Edit, VersionedView};

/// Some of the changes that are due; none when the records say it all.
pub fn due(versioned: &VersionedView, at_most: usize) -> Vec<Edit> {
    let view = &versioned.view;
    if view.global.sweeps.is_empty() {
        return Vec::new();
    }
    let volumes = versioned.behind.iter().filter_map(|name| view.volumes.get(name)).take(at_most);
    let mut volumes: Vec<Volume> = volumes.map(|volume| (**volume).clone()).collect();
    while !fit_one_change(&volumes) {
        volumes.pop();
    }
    let edits: Vec<Edit> = volumes.into_iter().map(|it| Edit::PutVolume(Box::new(it))).collect();
    match edits.is_empty() {
        false => edits,
        true => vec![Edit::PutGlobal(Global { sweeps: vec![], ..(*view.global).clone() })],
    }
}
