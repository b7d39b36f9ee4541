//! Decides whether a pod that Belay has started works, based on its state at each poll.

use std::time::Duration;

use crate::Stuck;

/// How long a pod must stay ready. Without a readiness probe, it is ready before its application has done anything.
const STABLE: Duration = Duration::from_secs(10);
/// How long it may take until its containers run, including the pull of its image.
const START_LIMIT: Duration = Duration::from_secs(120);
/// How long a pod may be stuck for a reason unrelated to its application. A volume or a registry may just be slow.
const STUCK_LIMIT: Duration = Duration::from_secs(20);
/// An application may crash when it first starts, for example until a network policy includes its address.
const CRASHES_AT_START: u32 = 3;
const CRASHES_LATER: u32 = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewPod {
    /// With its namespace.
    pub name: String,
    pub has_run: bool,
    pub is_ready: bool,
    /// How often its containers have ended.
    pub crashes: u32,
    pub stuck: Option<Stuck>,
    /// The container runtime cannot create or start a container.
    pub runtime_fails: bool,
    /// A phrase about a lack of resources, such as "ran out of memory".
    pub lacks_room: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodVerdict {
    Wait,
    Works,
    /// The application in the pod fails.
    Fails(String),
    /// It runs, but has not become ready in time.
    Late(String),
    /// Something else keeps it from running, so it says nothing about the version of K3s.
    Unknown(String),
}

/// All times count from the beginning of the watch.
#[derive(Clone, Debug)]
pub struct PodWatch {
    ready_within: Duration,
    max_crashes: u32,
    /// How long the pod must stay ready: initially, and after a crash.
    stable: Duration,
    stable_after_crash: Duration,
    crashes: u32,
    running_since: Option<Duration>,
    ready_since: Option<Duration>,
    stuck_since: Option<Duration>,
    earlier_crashes: u32,
}

impl PodWatch {
    /// For a pod that has yet to start.
    #[must_use]
    pub fn of_start(ready_within: Duration, min_ready: Duration) -> Self {
        Self {
            stable: STABLE.max(min_ready),
            ready_within,
            max_crashes: CRASHES_AT_START,
            stable_after_crash: STABLE.max(min_ready),
            crashes: 0,
            running_since: None,
            ready_since: None,
            stuck_since: None,
            earlier_crashes: 0,
        }
    }

    /// For a pod that is taking over now. After a crash, it is ready but idle until the `lease` of its previous process has expired.
    #[must_use]
    pub fn of_takeover(pod: &NewPod, ready_within: Duration, lease: Duration) -> Self {
        Self {
            max_crashes: CRASHES_LATER,
            stable_after_crash: lease + 2 * STABLE,
            crashes: pod.crashes,
            earlier_crashes: pod.crashes,
            ..Self::of_start(ready_within, Duration::ZERO)
        }
    }

    /// Updates the watch with the state of the pod at one poll, and returns the verdict so far.
    /// If there is no pod to inspect, `pod` contains the reason.
    pub fn judge(&mut self, pod: Result<&NewPod, &str>, now: Duration) -> PodVerdict {
        // Starts the timer if it is not running yet, and returns how long it has run.
        let elapsed_since = |time: &mut Option<Duration>| now.saturating_sub(*time.get_or_insert(now));
        let pod = match pod {
            Ok(pod) => pod,
            Err(why) if elapsed_since(&mut self.stuck_since) >= STUCK_LIMIT => {
                return PodVerdict::Unknown(why.to_owned());
            }
            Err(_) => return PodVerdict::Wait,
        };
        if let Some(why) = &pod.lacks_room {
            return PodVerdict::Unknown(format!("pod {} {why}", pod.name));
        }
        match pod.stuck.as_ref().filter(|stuck| !matches!(stuck, Stuck::Crashes { .. })) {
            Some(stuck) if elapsed_since(&mut self.stuck_since) >= STUCK_LIMIT => {
                let why = stuck.describe(&pod.name);
                return if pod.runtime_fails { PodVerdict::Fails(why) } else { PodVerdict::Unknown(why) };
            }
            Some(_) => return PodVerdict::Wait,
            None => self.stuck_since = None,
        }
        if pod.crashes > self.crashes || !pod.is_ready {
            self.crashes = self.crashes.max(pod.crashes);
            self.ready_since = None;
        }
        let crashes = self.crashes - self.earlier_crashes;
        let stable = if crashes == 0 { self.stable } else { self.stable_after_crash };
        if crashes >= self.max_crashes {
            let crashing = pod.stuck.as_ref().map(|stuck| stuck.describe(&pod.name));
            PodVerdict::Fails(crashing.unwrap_or_else(|| format!("pod {} keeps crashing", pod.name)))
        } else if pod.is_ready && elapsed_since(&mut self.ready_since) >= stable {
            self.running_since = None;
            PodVerdict::Works
        } else if !pod.has_run && now >= START_LIMIT {
            PodVerdict::Unknown(format!("the containers of pod {} did not start in {} s", pod.name, now.as_secs()))
        } else if pod.has_run && elapsed_since(&mut self.running_since) >= self.ready_within && !pod.is_ready {
            PodVerdict::Late(format!("pod {} was not ready after {} s", pod.name, self.ready_within.as_secs()))
        } else {
            PodVerdict::Wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn running(is_ready: bool, crashes: u32) -> NewPod {
        NewPod { name: "a/p".into(), has_run: true, is_ready, crashes, ..NewPod::default() }
    }

    /// The first verdict, and its second.
    fn first_verdict(mut watch: PodWatch, pod_at: impl Fn(u64) -> NewPod) -> (u64, PodVerdict) {
        let verdicts = (0..1000).map(|at| (at, watch.judge(Ok(&pod_at(at)), Duration::from_secs(at))));
        verdicts.into_iter().find(|(_, verdict)| *verdict != PodVerdict::Wait).unwrap()
    }

    #[test]
    fn a_pod_works_when_it_has_stayed_ready_since_its_last_crash() {
        let start = || PodWatch::of_start(MINUTE, Duration::ZERO);
        assert_eq!(first_verdict(start(), |at| running(at >= 3, 0)), (13, PodVerdict::Works));
        assert_eq!(first_verdict(start(), |at| running(true, u32::from(at >= 8))), (18, PodVerdict::Works));
        assert_eq!(first_verdict(PodWatch::of_start(MINUTE, MINUTE), |_| running(true, 0)), (60, PodVerdict::Works));
        let crashing = first_verdict(start(), |at| running(true, u32::try_from(at / 8).unwrap()));
        assert_eq!(crashing, (24, PodVerdict::Fails("pod a/p keeps crashing".into())));
    }

    #[test]
    fn a_slow_pull_does_not_count_against_the_program() {
        let pod = |at| NewPod { has_run: at >= 100, ..running(false, 0) };
        let late = PodVerdict::Late("pod a/p was not ready after 60 s".into());
        assert_eq!(first_verdict(PodWatch::of_start(MINUTE, Duration::ZERO), pod), (160, late));
    }

    #[test]
    fn a_missing_image_and_a_full_node_are_no_failure() {
        let pending = NewPod { name: "a/p".into(), ..NewPod::default() };
        let no_image = Stuck::CannotPull { image: "i".into(), answer: "404".into() };
        for pod in [
            NewPod { stuck: Some(no_image), ..pending.clone() },
            NewPod { stuck: Some(Stuck::NoNode { why: "Insufficient cpu".into() }), ..pending.clone() },
            NewPod { lacks_room: Some("OOMKilled".into()), ..running(false, 5) },
            pending,
        ] {
            let (_, verdict) = first_verdict(PodWatch::of_start(MINUTE, Duration::ZERO), |_| pod.clone());
            assert!(matches!(verdict, PodVerdict::Unknown(_)), "{pod:?}: {verdict:?}");
        }
    }

    #[test]
    fn a_container_that_the_runtime_cannot_create_fails() {
        let stuck = Some(Stuck::NoContainer { why: "invalid UTF-8".into() });
        let pod = NewPod { name: "a/p".into(), stuck, runtime_fails: true, ..NewPod::default() };
        let verdict = first_verdict(PodWatch::of_start(MINUTE, Duration::ZERO), |_| pod.clone());
        assert_eq!(verdict, (20, PodVerdict::Fails("pod a/p cannot start: invalid UTF-8".into())));
    }

    #[test]
    fn a_leader_that_crashes_whenever_it_gets_its_lease_fails() {
        let takeover = || PodWatch::of_takeover(&running(true, 1), MINUTE, MINUTE);
        let crashes_at = |times: &'static [u64]| {
            move |at| running(true, 1 + times.iter().map(|it| u32::from(at >= *it)).sum::<u32>())
        };
        assert_eq!(first_verdict(takeover(), crashes_at(&[])), (10, PodVerdict::Works));
        assert_eq!(first_verdict(takeover(), crashes_at(&[2])), (82, PodVerdict::Works));
        assert!(matches!(first_verdict(takeover(), crashes_at(&[2, 66])), (66, PodVerdict::Fails(_))));
    }
}
