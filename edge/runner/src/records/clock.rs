use belay_engine::Record;
use belay_facts::Span;
use rustix::time::ClockId;

#[cfg(target_os = "linux")]
const BOOT_CLOCK: ClockId = ClockId::Boottime;
/// On macOS, this clock keeps counting during sleep.
#[cfg(not(target_os = "linux"))]
const BOOT_CLOCK: ClockId = ClockId::Monotonic;

/// The clocks of this machine: the wall clock, and the time since boot.
#[derive(Clone, Debug)]
pub struct Clock {
    boot_id: String,
}

impl Clock {
    #[must_use]
    pub fn of_this_machine() -> Self {
        let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned();
        Self { boot_id }
    }

    /// The wall-clock time, for display. It may jump.
    #[must_use]
    pub fn wall(&self) -> jiff::Timestamp {
        let now = jiff::Timestamp::now();
        now.checked_add(skipped_in_tests()).unwrap_or(now)
    }

    /// Time since the boot, with the time that the machine was suspended. It never jumps while the machine runs.
    #[must_use]
    pub fn since_boot(&self) -> Span {
        let now = rustix::time::clock_gettime(BOOT_CLOCK);
        let millis = now.tv_sec.saturating_mul(1000).saturating_add(now.tv_nsec / 1_000_000);
        Span::millis(u64::try_from(i128::from(millis) + skipped_in_tests().as_millis()).unwrap_or(0))
    }

    /// Whether the wall clock may still be wrong after a power failure, because NTP has not synchronized it yet. A
    /// machine that reaches no time server within an hour of booting has to rely on its own clock.
    #[must_use]
    pub fn awaits_time_server(&self) -> bool {
        let run_timedatectl =
            || std::process::Command::new("timedatectl").args(["show", "-p", "NTP", "-p", "NTPSynchronized"]).output();
        let is_unsynchronized = |text: &str| text.contains("NTP=yes") && text.contains("NTPSynchronized=no");
        self.since_boot() < Span::seconds(60 * 60)
            && run_timedatectl().is_ok_and(|output| is_unsynchronized(&String::from_utf8_lossy(&output.stdout)))
    }

    /// How long ago this process started.
    #[must_use]
    pub fn process_age(&self) -> Span {
        // The kernel reports the start time in ticks of 1/100 s on every machine (USER_HZ).
        let started = belay_journal::this_process().started.saturating_mul(10);
        Span::millis(self.since_boot().as_millis().saturating_sub(started))
    }

    /// When a record was written, by this machine's boot clock. `None` if the machine has booted since.
    #[must_use]
    pub fn boot_time_of(&self, record: Option<&Record>) -> Option<Span> {
        record.filter(|record| record.boot == self.boot_id).map(|record| Span::millis(record.up))
    }

    #[must_use]
    pub fn boot_id(&self) -> &str {
        &self.boot_id
    }
}

/// How far a test has advanced tokio's clock to avoid waiting for deadlines. The clocks here must agree with it.
fn skipped_in_tests() -> jiff::SignedDuration {
    if !cfg!(feature = "short-deadlines") {
        return jiff::SignedDuration::ZERO;
    }
    let moved = tokio::time::Instant::now().into_std();
    moved.saturating_duration_since(std::time::Instant::now()).try_into().unwrap_or_default()
}
