//! Validates a policy, in the same way for the file and for the object.

use belay_checks::{Freeze, RECONCILIATION_INTERVAL, Schedule, Wanted, Window};
use belay_facts::{Retention, RollbackMode, Span};
use belay_plan::{AtOnce, RestartChoice};
use jiff::civil::{Date, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};

use crate::values::{read_date, read_last_day, read_time, read_weekday, whole_week};
use crate::{FreezeSpec, PolicySpec, RegularBackups, WindowSpec, read_duration};

const DAY: u64 = 24 * 60 * 60;
const USUAL_AGE: Span = Span::seconds(7 * DAY);
const FILE_CHANNEL: &str = "file";
const MAX_FREEZES: usize = 100;

const DRAIN_FORM: &str = "specify a drain timeout such as 5m, or omit the key";

/// A valid policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradePolicy {
    /// `None` if the policy only schedules backups.
    pub wanted: Option<Wanted>,
    pub backups: Option<RegularBackups>,
    pub schedule: Schedule,
    pub approval: bool,
    /// The nodes that keep their version, in lower case.
    pub without: Vec<String>,
    accept: Vec<String>,
    pub soak: Option<Span>,
    pub drain: Option<Span>,
    pub restart: RestartChoice,
    pub rollback_mode: Option<RollbackMode>,
    pub canaries: Vec<String>,
    pub at_once: Option<AtOnce>,
    pub rehearse: bool,
    pub publish_after: Option<Span>,
    pub reboot: bool,
    pub update: bool,
    pub backup_to: Option<String>,
}

/// The location of a field under `spec`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Field {
    #[display("spec.{_0}")]
    Spec(&'static str),
    #[display("spec.window.{_0}")]
    Window(&'static str),
    #[display("spec.backups.{_0}")]
    Backups(&'static str),
    #[display("spec.freeze[{_0}]")]
    Freeze(usize),
    #[display("spec.accept[{_0}]")]
    Accept(usize),
}

/// What is wrong with a policy, and how to fix it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct WrongField {
    pub field: Field,
    pub why: String,
}

impl UpgradePolicy {
    /// # Errors
    /// The first field that is wrong.
    pub fn of_spec(spec: &PolicySpec, zones: &TimeZoneDatabase) -> Result<Self, WrongField> {
        let duration =
            |key, text: Option<&str>| text.map(read_duration).transpose().map_err(|why| Field::Spec(key).wrong(why));
        let backups = spec.backups.as_ref().map(RegularBackups::of_spec).transpose()?;
        let wants_upgrades = backups.is_none() || spec.channel.is_some() || spec.version.is_some();
        let wanted = wants_upgrades.then(|| read_wanted(spec)).transpose()?;
        if spec.backup_to.as_ref().is_some_and(|path| !path.starts_with('/')) {
            return Err(Field::Spec("backupTo").wrong("specify an absolute path, such as /mnt/backup"));
        }
        if spec.freeze.len() > MAX_FREEZES {
            return Err(Field::Freeze(MAX_FREEZES)
                .wrong(format!("a policy can have at most {MAX_FREEZES} freezes; remove the past ones")));
        }
        // A release in a channel file has already run for long enough on another cluster.
        let usual_age =
            if matches!(&wanted, Some(Wanted::Channel(name)) if name != FILE_CHANNEL) { USUAL_AGE } else { Span::ZERO };
        let freeze = |(index, freeze)| read_freeze(freeze).map_err(|why| Field::Freeze(index).wrong(why));
        let schedule = Schedule {
            minimum_age: duration("minimumAge", spec.minimum_age.as_deref())?.unwrap_or(usual_age),
            window: spec.window.as_ref().map(read_window).transpose()?,
            freezes: spec.freeze.iter().enumerate().map(freeze).collect::<Result<_, _>>()?,
            zone: read_zone(spec, zones)?,
        };
        let reboot = spec.reboot.unwrap_or(false);
        let update = spec.update.unwrap_or(false);
        if update && !reboot {
            return Err(Field::Spec("update").wrong("a system update may need a reboot; add `reboot: true`"));
        }
        let at_once = spec.at_once.as_ref().map(|it| it.to_string().parse::<AtOnce>()).transpose();
        let drain = duration("drain", spec.drain.as_deref());
        Ok(Self {
            wanted,
            backups,
            schedule,
            approval: spec.approval.unwrap_or(false),
            without: split_at_commas(&spec.without).filter(|name| !name.is_empty()).map(str::to_lowercase).collect(),
            accept: spec.accept.clone(),
            soak: duration("soak", spec.soak.as_deref())?,
            drain: drain.map_err(|_| Field::Spec("drain").wrong(DRAIN_FORM))?.filter(|time| *time != Span::ZERO),
            restart: RestartChoice::read(&spec.restart).map_err(|why| Field::Spec("restart").wrong(why))?,
            rollback_mode: spec.rollback_mode.as_deref().map(read_rollback_mode).transpose()?,
            canaries: spec.canary.clone(),
            at_once: at_once.map_err(|why| Field::Spec("atOnce").wrong(why))?,
            rehearse: spec.rehearse.unwrap_or(false),
            publish_after: duration("publishAfter", spec.publish_after.as_deref())?,
            reboot,
            update,
            backup_to: spec.backup_to.clone(),
        })
    }

    /// Which backups a clean-up keeps.
    #[must_use]
    pub fn retention(&self) -> Retention {
        self.backups.map_or(Retention::All, |backups| backups.retention)
    }

    /// Whether it follows the channel file of another cluster.
    #[must_use]
    pub fn follows_file(&self) -> bool {
        matches!(&self.wanted, Some(Wanted::Channel(name)) if name == FILE_CHANNEL)
    }

    /// The entries of `accept` that have not expired. An expired entry must not invalidate the whole policy.
    pub fn accepted_on(&self, today: Date) -> impl Iterator<Item = (Field, &String)> {
        let last_day = |entry: &str| read_last_day(entry.rsplit_once('@')?.1).ok();
        let entries = self.accept.iter().enumerate().map(|(index, entry)| (Field::Accept(index), entry));
        entries.filter(move |(_, entry)| last_day(entry).is_none_or(|last| today <= last))
    }

    /// The options of `belay upgrade` that are equivalent to the policy. Reconciliations store them to detect changes to the policy.
    #[must_use]
    pub fn upgrade_options(&self, today: Date) -> Vec<String> {
        let accept = self.accepted_on(today).map(|(_, entry)| format!("--accept={entry}"));
        accept
            .chain(self.without.iter().map(|node| format!("--without={node}")))
            .chain(self.soak.map(|soak| format!("--soak={soak}")))
            .chain(self.drain.map(|time| format!("--drain={time}")))
            .chain(self.restart.option().map(|choice| format!("--restart={choice}")))
            .chain(self.rollback_mode.map(|mode| format!("--rollback-mode={mode}")))
            .chain(self.canaries.iter().map(|canary| format!("--canary={canary}")))
            .chain(self.at_once.map(|at_once| format!("--at-once={at_once}")))
            .chain(self.backup_to.iter().map(|path| format!("--backup-to={path}")))
            .collect()
    }
}

/// Without brackets, YAML reads `sat, sun` as a single string.
fn split_at_commas(texts: &[String]) -> impl Iterator<Item = &str> {
    texts.iter().flat_map(|text| text.split(',')).map(str::trim)
}

fn read_rollback_mode(text: &str) -> Result<RollbackMode, WrongField> {
    match text.trim().to_lowercase().replace(['-', '_', ' '], "").as_str() {
        "binaryonly" | "binary" => Ok(RollbackMode::Binary),
        "restoredatastore" | "keep" => Ok(RollbackMode::Keep),
        _ => Err(Field::Spec("rollbackMode").wrong("specify binary-only or restore-datastore, or omit the key")),
    }
}

fn read_wanted(spec: &PolicySpec) -> Result<Wanted, WrongField> {
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
    };
    match (&spec.channel, &spec.version) {
        (Some(channel), None) => Wanted::read(channel)
            .ok()
            .filter(|wanted| matches!(wanted, Wanted::Channel(name) if is_name(name)))
            .ok_or_else(|| {
                Field::Spec("channel").wrong(
                    "specify a name such as stable or v1.36; a release belongs in `version`, and the URL of a channel \
                     server in /etc/default/belay",
                )
            }),
        (None, Some(version)) => {
            Wanted::read(version).ok().filter(|wanted| !matches!(wanted, Wanted::Channel(_))).ok_or_else(|| {
                Field::Spec("version")
                    .wrong(format!("`{version}` is not a release; specify one such as v1.36.5+k3s1, or use `channel`"))
            })
        }
        (Some(_), Some(_)) => Err(Field::Spec("version").wrong("the policy also has `channel`; remove one of them")),
        (None, None) => {
            Err(Field::Spec("channel").wrong("the policy specifies no release; add `channel: stable`, or a `version`"))
        }
    }
}

fn read_window(spec: &WindowSpec) -> Result<Window, WrongField> {
    let days = match &spec.days {
        None => Ok(whole_week()),
        Some(days) if days.is_empty() => Err("the window never opens; specify days such as [sat, sun]".to_owned()),
        Some(days) => split_at_commas(days).map(read_weekday).collect(),
    };
    let days = days.map_err(|why| Field::Window("days").wrong(why))?;
    let start = read_time(&spec.start_time).map_err(|why| Field::Window("startTime").wrong(why))?;
    let end_field = Field::Window("endTime");
    let ends_at_midnight = spec.end_time.trim() == "24:00";
    let end = if ends_at_midnight {
        Time::midnight()
    } else {
        read_time(&spec.end_time).map_err(|why| end_field.wrong(why))?
    };
    let seconds_between = start.duration_until(end).as_secs().unsigned_abs();
    let period = RECONCILIATION_INTERVAL.as_seconds();
    let since_midnight = Time::midnight().duration_until(start).as_secs().unsigned_abs();
    let until_first_reconciliation = since_midnight.next_multiple_of(period) - since_midnight;
    let window_seconds = if end < start || ends_at_midnight { DAY - seconds_between } else { seconds_between };
    match window_seconds {
        0 => Err(end_field
            .wrong("the window never opens, because it ends when it starts; a full day is \"00:00\" to \"24:00\"")),
        seconds if seconds < until_first_reconciliation + period => Err(end_field.wrong(
            "Belay reconciles every 15 minutes, so the window must cover a full quarter hour such as 02:00 to 02:15",
        )),
        _ => Ok(Window { days, start, end }),
    }
}

fn read_zone(spec: &PolicySpec, zones: &TimeZoneDatabase) -> Result<TimeZone, WrongField> {
    let Some(name) = spec.window.as_ref().and_then(|window| window.time_zone.as_ref()) else {
        return Ok(TimeZone::UTC);
    };
    zones.get(name.trim()).map_err(|_| {
        Field::Window("timeZone").wrong(format!(
            "`{name}` is not a time zone; use one such as Europe/Berlin, from `timedatectl list-timezones`"
        ))
    })
}

fn read_freeze(spec: &FreezeSpec) -> Result<Freeze, String> {
    let (from, to) = (read_date(&spec.from)?, read_date(&spec.to)?);
    if to < from {
        return Err(format!("it ends on {to}, before it starts on {from}; correct the year, or swap the dates"));
    }
    // The reason becomes part of one line on a terminal.
    let why = spec.why.as_ref().map(|why| why.trim().replace(char::is_control, " "));
    Ok(Freeze { from, to, why })
}

impl Field {
    pub fn wrong(self, why: impl Into<String>) -> WrongField {
        WrongField { field: self, why: why.into() }
    }
}
