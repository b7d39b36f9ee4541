use belay_facts::{Span, UnhealthyObject};
use belay_steps::legacy;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// When Belay checks a cluster again after an upgrade, and what it found. Stored next to the journal of the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FollowUps {
    /// When each follow-up is due, measured from the end of the run.
    pub after: Vec<Span>,
    #[serde(default)]
    pub done: Vec<FollowUp>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct FollowUp {
    /// Which one of [`FollowUps::after`] this was.
    pub after: Span,
    pub at: Timestamp,
    /// What is worse than before the run, one text for each finding. Empty if nothing is.
    pub worse: Vec<String>,
    /// The ID of each entry of `worse`. Earlier versions did not store them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub worse_ids: Vec<String>,
    /// The informational findings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub noticed: Vec<String>,
    /// The objects that became unhealthy after their owners changed them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<UnhealthyObject>,
}

/// One thing that is worse than before a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Regression<'a> {
    /// The rule that found it, or an error code if the follow-up could not run.
    pub id: &'a str,
    pub says: &'a str,
}

impl FollowUp {
    /// A follow-up that has found nothing yet.
    #[must_use]
    pub const fn new(after: Span, at: Timestamp) -> Self {
        Self { after, at, worse: Vec::new(), worse_ids: Vec::new(), noticed: Vec::new(), changed: Vec::new() }
    }

    pub fn add_regression(&mut self, id: impl ToString, says: String) {
        self.worse_ids.push(id.to_string());
        self.worse.push(says);
    }

    pub fn regressions(&self) -> impl Iterator<Item = Regression<'_>> {
        self.worse.iter().enumerate().map(|(index, says)| {
            let id = self.worse_ids.get(index).map_or_else(|| legacy::regression_id(says), String::as_str);
            Regression { id, says }
        })
    }
}

impl FollowUps {
    /// The follow-up that is due. If the machine was off for several of them, only the last one counts.
    #[must_use]
    pub fn due(&self, ended: Timestamp, now: Timestamp) -> Option<Span> {
        let passed = u64::try_from(now.duration_since(ended).as_millis()).unwrap_or(0);
        self.open().filter(|after| after.as_millis() <= passed).max()
    }

    /// Whether no follow-up remains.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.open().next().is_none()
    }

    fn open(&self) -> impl Iterator<Item = Span> {
        let last = self.done.iter().map(|done| done.after).max();
        self.after.iter().copied().filter(move |after| last.is_none_or(|last| *after > last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_follow_up_is_due_once_and_missed_ones_are_not_made_up_for() {
        let ended: Timestamp = "2026-12-22T10:00:00Z".parse().unwrap();
        let at = |minutes: u64| ended + Span::seconds(minutes * 60).duration();
        let minutes = |minutes: u64| Span::seconds(minutes * 60);
        let mut plan = FollowUps { after: [10, 60, 360, 1440].map(minutes).to_vec(), done: Vec::new() };
        assert_eq!(plan.due(ended, at(9)), None);
        assert_eq!(plan.due(ended, at(10)), Some(minutes(10)));
        let done = |plan: &mut FollowUps, after| {
            plan.done.push(FollowUp {
                after: minutes(after),
                at: at(after),
                worse: Vec::new(),
                noticed: Vec::new(),
                changed: Vec::new(),
                worse_ids: Vec::new(),
            });
        };
        done(&mut plan, 10);
        assert_eq!(plan.due(ended, at(59)), None);
        assert_eq!(plan.due(ended, at(400)), Some(minutes(360)), "the machine was off when the second one was due");
        done(&mut plan, 360);
        assert!(!plan.is_over());
        done(&mut plan, 1440);
        assert!(plan.is_over() && plan.due(ended, at(9999)).is_none());
        assert!(FollowUps::default().is_over());
        assert_eq!(plan.due(ended, "2026-12-22T09:00:00Z".parse().unwrap()), None, "the clock was set back");
    }
}
