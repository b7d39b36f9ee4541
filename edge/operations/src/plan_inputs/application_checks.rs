//! The user's application checks: reads their file, and runs them before an upgrade.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use belay_facts::ErrorCode;
use belay_plan::{ApplicationCheck, Question, read_own_checks};
use belay_runner::run_application_checks;
use belay_user_yaml::LineError;

use crate::context::Context;
use crate::error::Error;
use crate::given_file::{ensure_only_owner_writes, read_given};
use crate::logins::link::open_link;
use crate::request::Checks;

/// The file that Belay reads by default.
const USUAL_FILE: &str = "/etc/belay/checks.yaml";

/// The checks of a plan, and the names of those that the user left out.
pub type ApplicationChecks = (Vec<ApplicationCheck>, Vec<String>);

/// Reads the selected checks, and the files that they refer to.
///
/// # Errors
/// If the file is invalid (the error names the line), or if `--skip-check` names a check that does not exist.
pub fn read_wanted_checks(wanted: &Checks) -> Result<ApplicationChecks, Error> {
    let default_file = Path::new(USUAL_FILE);
    let checks = match &wanted.file {
        Some(file) => read_check_file(file)?,
        None if default_file.exists() => read_check_file(default_file)?,
        None => Vec::new(),
    };
    if let Some(unknown) = wanted.skip.iter().find(|name| checks.iter().all(|check| check.name != **name)) {
        let names: Vec<&str> = checks.iter().map(|check| check.name.as_str()).collect();
        let available =
            if names.is_empty() { "there are none".to_owned() } else { format!("there are: {}", names.join(", ")) };
        return Err(Error::usage(format!("no application check is named `{unknown}`; {available}")));
    }
    let (skipped, selected) = checks.into_iter().partition::<Vec<_>, _>(|check| wanted.skip.contains(&check.name));
    Ok((selected, skipped.into_iter().map(|check| check.name).collect()))
}

/// Reads a file of checks.
pub fn read_check_file(file: &Path) -> Result<Vec<ApplicationCheck>, Error> {
    let text = read_given(
        file,
        "the application checks",
        "`belay help check` describes this file; docs/manual/applications.md has an example",
    )
    .map_err(Error::into_usage)?;
    let error_in_file = |error: LineError| Error::usage(format!("{}: {error}", file.display()));
    let written = read_own_checks(&text).map_err(error_in_file)?;
    if written.iter().any(|written| matches!(written.check.ask, Question::Command(_))) {
        ensure_only_owner_writes(file, "its commands, which Belay would run as you")?;
    }
    let folder = file.parent().unwrap_or(Path::new("."));
    written
        .into_iter()
        .map(|written| {
            let ask = resolve(written.check.ask, folder)
                .map_err(|why| error_in_file(LineError { line: written.line, why }))?;
            Ok(ApplicationCheck { ask, ..written.check })
        })
        .collect()
}

/// Resolves the executable of a command, or reads the manifest of a Job, so that the plan is self-contained.
fn resolve(ask: Question, folder: &Path) -> Result<Question, String> {
    match ask {
        Question::Command(mut words) => {
            let Some(program) = words.first_mut() else { return Ok(Question::Command(words)) };
            let found = find_program(program, folder)
                .ok_or_else(|| format!("the command `{program}` was not found or is not executable"))?;
            *program = found.display().to_string();
            Ok(Question::Command(words))
        }
        Question::Job(file) => {
            let path = folder.join(&file);
            let manifest = read_given(&path, "the manifest", "").map_err(|error| error.message)?;
            belay_runner::ensure_job("check", &manifest).map_err(|why| format!("{}: {why}", path.display()))?;
            Ok(Question::Job(manifest))
        }
        ask => Ok(ask),
    }
}

/// The absolute path of an executable. A name with a `/` is relative to the checks file; any other is looked up in `PATH`.
fn find_program(program: &str, folder: &Path) -> Option<PathBuf> {
    let is_program = |path: &PathBuf| {
        std::fs::metadata(path).is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
    };
    if program.contains('/') {
        return std::path::absolute(folder.join(program)).ok().filter(is_program);
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).map(|folder| folder.join(program)).find(is_program)
}

/// Runs the checks before planning, because a check that already fails would roll back every upgrade.
///
/// # Errors
/// If a check keeps failing until its timeout, or if the API that it needs is unreachable.
pub async fn ensure_checks_pass(context: &Context, checks: &[ApplicationCheck]) -> Result<(), Error> {
    let needs_api = |check: &ApplicationCheck| matches!(check.ask, Question::Job(_) | Question::Object { .. });
    let mut checks = checks.to_vec();
    if checks.iter().any(needs_api) && open_link(context.node()).await?.has_plan_only_key() {
        log::info!(
            "Your SSH key has no API access, so application checks of objects and jobs are skipped until the run."
        );
        checks.retain(|check| !needs_api(check));
    }
    if checks.is_empty() {
        return Ok(());
    }
    log::info!("Running {}\n", belay_report_model::count(checks.len(), "application check", "application checks"));
    let answers = run_application_checks(context.node(), &checks).await?;
    let failing: Vec<(&ApplicationCheck, &String)> =
        checks.iter().zip(&answers).filter_map(|(check, answer)| Some((check, answer.as_ref().err()?))).collect();
    let Some((first, _)) = failing.first() else { return Ok(()) };
    let list: Vec<String> = failing.iter().map(|(check, why)| format!("{}: {why}", check.name)).collect();
    Err(Error::refused(
        ErrorCode::HealthCheckFailed,
        format!("application checks already fail before the run: {}", list.join("; ")),
    )
    .with_hint(format!("fix the application, or skip the check: --skip-check '{}'", first.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("checks.yaml");
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).unwrap();
        (dir, file)
    }

    #[test]
    fn the_plan_gets_whole_paths_and_manifests() {
        let text = "checks:\n- {name: a, command: [sh, -c, 'true']}\n- {name: b, command: ./smoke}\n- {name: c, job: order.yaml}\n";
        let (dir, file) = file(text);
        let smoke = dir.path().join("smoke");
        std::fs::write(&smoke, "").unwrap();
        let error = read_check_file(&file).unwrap_err();
        assert!(
            error.message.ends_with("checks.yaml: line 3: the command `./smoke` was not found or is not executable"),
            "{}",
            error.message
        );
        assert_eq!(error.exit().code(), 2);
        std::fs::set_permissions(&smoke, std::fs::Permissions::from_mode(0o755)).unwrap();
        let missing = read_check_file(&file).unwrap_err();
        assert!(missing.message.contains("line 4") && missing.message.contains("order.yaml"), "{}", missing.message);
        let job = "apiVersion: batch/v1\nkind: Job\nspec: {template: {spec: {containers: [{name: a, image: a}]}}}\n";
        std::fs::write(dir.path().join("order.yaml"), job).unwrap();
        let checks = read_check_file(&file).unwrap();
        let program = |check: &ApplicationCheck| match &check.ask {
            Question::Command(words) => PathBuf::from(&words[0]),
            other => panic!("{other:?}"),
        };
        assert!(program(&checks[0]).is_absolute() && program(&checks[0]).ends_with("sh"));
        assert_eq!(program(&checks[1]).file_name(), smoke.file_name());
        assert_eq!(checks[2].ask, Question::Job(job.to_owned()));
    }

    #[test]
    fn a_file_whose_commands_others_can_change_is_refused() {
        let (_dir, path) = file("checks: [{name: a, command: [sh]}]");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o664)).unwrap();
        let error = read_check_file(&path).unwrap_err();
        assert_eq!(
            (error.exit().code(), error.hints.as_slice()),
            (2, [format!("chmod go-w {}", path.display())].as_slice())
        );
        std::fs::write(&path, "checks: [{name: a, http: {url: 'http://a'}}]").unwrap();
        assert!(read_check_file(&path).is_ok(), "it has no commands");
    }

    #[test]
    fn a_check_is_left_out_by_its_name() {
        let (_dir, path) = file("checks: [{name: a, command: [sh]}, {name: b, command: [sh]}]");
        let args = |skip: &str| Checks { file: Some(path.clone()), skip: vec![skip.to_owned()] };
        let (asked, skipped) = read_wanted_checks(&args("a")).unwrap();
        assert_eq!((asked.len(), asked[0].name.as_str(), skipped), (1, "b", vec!["a".to_owned()]));
        let error = read_wanted_checks(&args("c")).unwrap_err();
        assert_eq!(
            (error.exit().code(), error.message.as_str()),
            (2, "no application check is named `c`; there are: a, b")
        );
    }
}
