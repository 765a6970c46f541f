//! The files that wait to be healed, and the choice of a copy where copies contradict each other.

use super::answers::{VolumeAnswer, VolumeResult, VolumeToChange, VolumeToRead};
use super::input::{Body, FilePath, IfMatch, QueryPart, WithToken, word};
use super::model::BrickName;
use crate::cli::{HEAL_TOOL, OUTPUT};
use crate::http::problem::{JsonResult, Problem, Problems};
use crate::model::VolumeName;
use crate::serve::GivenCommand;
use axum::Json;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

/// What `glfsheal` may print behind the name of a file.
const REMARKS: [&str; 3] = [" - Is in split-brain", " - Possibly undergoing heal", " "];

fn given(name: &VolumeName, words: &str, arguments: &[&str]) -> GivenCommand {
    let words = format!("volume heal {name} {words}");
    let given = GivenCommand::own(&HEAL_TOOL, words, &[("volname", name.as_str())]);
    let numbered = arguments.iter().enumerate();
    numbered.fold(given, |given, (index, text)| given.with(&format!("argument{index}"), text))
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct HealFilesQuery {
    /// Only files whose copies contradict each other.
    #[serde(default)]
    #[param(required = false)]
    split_brain: bool,
}

#[derive(Debug, Default, PartialEq, Serialize, ToSchema)]
pub struct FilesToHeal {
    brick: String,
    /// A brick that is not connected lists nothing.
    connected: bool,
    /// Paths in the volume, or `<gfid:ID>` where the brick knows no path.
    files: Vec<String>,
}

/// The files that wait to be healed, as 'gluster volume heal ... info'
#[utoipa::path(get, path = "/volumes/{name}/heal/files", tag = "bricks", operation_id = "files_to_heal",
    params(("name" = String, Path), HealFilesQuery), security(("token" = [])),
    responses((status = 200, body = Vec<FilesToHeal>, description = "The files, brick by brick"), Problems))]
pub async fn list(
    _: WithToken,
    QueryPart(query): QueryPart<HealFilesQuery>,
    read: VolumeToRead,
) -> JsonResult<Vec<FilesToHeal>> {
    let command = match query.split_brain {
        true => given(&read.volume.name, "info split-brain", &["split-brain-info"]),
        false => given(&read.volume.name, "info", &[]),
    };
    Ok(Json(parse(read.pool.look_here(&command).await?.str(OUTPUT).unwrap_or_default())))
}

fn parse(text: &str) -> Vec<FilesToHeal> {
    let mut bricks = Vec::new();
    for line in text.lines() {
        if let Some(brick) = line.strip_prefix("Brick ") {
            bricks.push(FilesToHeal { brick: brick.to_owned(), ..FilesToHeal::default() });
        }
        let Some(brick) = bricks.last_mut() else { continue };
        brick.connected |= line == "Status: Connected";
        if line.starts_with('/') || line.starts_with("<gfid:") {
            let name = REMARKS.iter().find_map(|remark| line.strip_suffix(remark));
            brick.files.push(name.unwrap_or(line).to_owned());
        }
    }
    bricks
}

#[derive(Debug, PartialEq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum KeptCopy {
    BiggerFile,
    LatestMtime,
    /// The copy on `brick`.
    SourceBrick,
}

#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SplitBrainChoice {
    /// As it is listed: a path in the volume, or `<gfid:ID>`.
    file: String,
    keep: KeptCopy,
    /// With `source-brick`, and only with that.
    brick: Option<BrickName>,
}

/// Keep one copy of a file in split-brain and overwrite the others, as 'gluster volume heal ... split-brain'
#[utoipa::path(post, path = "/volumes/{name}/split-brain", tag = "bricks", operation_id = "resolve_split_brain",
    params(("name" = String, Path), IfMatch), request_body = SplitBrainChoice,
    responses(VolumeAnswer, Problems))]
pub async fn resolve(
    volume: VolumeToChange,
    Body(SplitBrainChoice { file, keep, brick }): Body<SplitBrainChoice>,
) -> VolumeResult {
    if brick.is_some() != (keep == KeptCopy::SourceBrick) {
        let text = "'source-brick' needs a brick, and the other choices take none";
        return Err(Problem::conflict(text));
    }
    let (keep, file) = (word(keep), file_argument(file)?);
    let mut arguments = vec![keep.as_str()];
    arguments.extend(brick.as_ref().map(|brick| brick.0.as_str()));
    arguments.push(&file);
    let words = format!("split-brain {}", arguments.join(" "));
    volume.change(given(&volume.name, &words, &arguments)).await
}

/// `glfsheal` lists ids in angle brackets, and takes them without.
fn file_argument(file: String) -> Result<String, Problem> {
    let id = file.strip_circumfix("<gfid:", '>');
    if let Some(id) = id.and_then(|id| Uuid::try_parse(id).ok()) {
        return Ok(format!("gfid:{id}"));
    }
    let path = FilePath::try_from(file).map_err(Problem::conflict)?;
    path.inside_volume().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_listed_by_brick_without_remarks() {
        let text = "Brick a:/b\n/ \n/x y - Is in split-brain\n<gfid:1> \nStatus: Connected\nNumber of entries: 3\n\n\
                    Brick b:/b\nStatus: Transport endpoint is not connected\nNumber of entries: -\n\n";
        let files = ["/", "/x y", "<gfid:1>"].map(str::to_owned).to_vec();
        let first = FilesToHeal { brick: "a:/b".into(), connected: true, files };
        let second = FilesToHeal { brick: "b:/b".into(), connected: false, files: Vec::new() };
        assert_eq!(parse(text), [first, second]);
    }
}
