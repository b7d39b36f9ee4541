//! How busy a node was while a run worked on it.

use std::collections::BTreeMap;

use belay_facts::Span;
use jiff::Timestamp;
use procfs_core::{DiskStats, ExplicitSystemInfo, FromBufRead as _, FromBufReadSI as _, KernelStats, Meminfo};
use serde::{Deserialize, Serialize};

/// The maximum number of points. Beyond that, adjacent points are merged.
const MAX_POINTS: usize = 240;
/// A resource is under pressure if processes waited for it for at least this percentage of the time.
const MUCH_WAITING: u64 = 50;
/// The threshold for memory is lower, because waiting for this percentage of the time already slows processes down considerably.
const MUCH_WAITING_FOR_MEMORY: u64 = 10;
/// If the kernel provides no pressure data, a resource is under pressure when its usage reaches this percentage.
const ALL_USED: u8 = 98;
const ALL_MEMORY_USED: u8 = 95;

/// How long a shortage must last to be reported.
const LONG: Span = Span::seconds(60);

/// One sample of a node's load: the raw content of the corresponding files in `/proc`. A missing file is an empty string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct LoadTexts {
    pub stat: String,
    pub meminfo: String,
    pub diskstats: String,
    pub cpu_pressure: String,
    pub memory_pressure: String,
    pub io_pressure: String,
}

/// The resource usage of a node, in percent, and how long each resource was under pressure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Load {
    pub from: Timestamp,
    pub points: Vec<LoadPoint>,
    pub short: Shortage,
}

/// The load during the interval that ends at `second`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LoadPoint {
    /// Since [`Load::from`].
    pub second: u32,
    pub cpu: u8,
    pub memory: u8,
    /// The busiest disk.
    pub disk: u8,
}

/// How long processes had to wait for each resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Shortage {
    pub cpu: Span,
    pub memory: Span,
    pub disk: Span,
}

impl Shortage {
    /// The names and wait times of the resources that were under pressure for a long time. Brief pressure is normal on a small machine
    /// while K3s starts.
    #[must_use]
    pub fn long(&self) -> Vec<(&'static str, Span)> {
        let all = [("CPU", self.cpu), ("memory", self.memory), ("disk", self.disk)];
        all.into_iter().filter(|(_, time)| *time >= LONG).collect()
    }
}

/// Builds a [`Load`] from consecutive samples.
#[derive(Debug, Default)]
pub struct LoadMeter {
    load: Option<Load>,
    last: Option<(Timestamp, Counters)>,
}

/// What the kernel has counted since the boot. The times are in milliseconds.
#[derive(Debug, Default)]
struct Counters {
    cpu_used: u64,
    cpu_all: u64,
    memory: u8,
    disks: BTreeMap<String, u64>,
    /// `None` if the kernel provides no pressure stall information.
    waited: Option<[u64; 3]>,
}

impl LoadMeter {
    /// Adds a sample. The first sample only sets the starting point.
    pub fn add(&mut self, at: Timestamp, texts: &LoadTexts) {
        let Some(now) = Counters::read(texts) else { return };
        let load = self.load.get_or_insert_with(|| Load { from: at, ..Load::default() });
        if let Some((earlier, last)) = &self.last
            && let Ok(elapsed_ms) = u64::try_from(at.duration_since(*earlier).as_millis())
            // After a boot the kernel counts from 0.
            && elapsed_ms > 0 && now.cpu_all >= last.cpu_all
        {
            let second = u32::try_from(at.duration_since(load.from).as_secs()).unwrap_or(0);
            let disks = now
                .disks
                .iter()
                .map(|(name, busy)| busy.saturating_sub(last.disks.get(name).copied().unwrap_or(*busy)));
            let point = LoadPoint {
                second,
                cpu: percent(now.cpu_used.saturating_sub(last.cpu_used), now.cpu_all - last.cpu_all),
                memory: now.memory,
                disk: percent(disks.max().unwrap_or(0), elapsed_ms),
            };
            let [cpu, memory, disk] = under_pressure(&point, last.waited.zip(now.waited), elapsed_ms);
            let add = |time: &mut Span, is_short| *time = *time + Span::millis(if is_short { elapsed_ms } else { 0 });
            add(&mut load.short.cpu, cpu);
            add(&mut load.short.memory, memory);
            add(&mut load.short.disk, disk);
            load.points.push(point);
            if load.points.len() > MAX_POINTS {
                join_neighbours(&mut load.points);
            }
        }
        self.last = Some((at, now));
    }

    /// The load so far, or `None` before the second sample.
    #[must_use]
    pub fn load(&self) -> Option<&Load> {
        self.load.as_ref().filter(|load| !load.points.is_empty())
    }
}

/// Whether CPU, memory and disk were under pressure in the interval before a point.
/// `waited` holds the kernel's total wait times at the start and at the end of the interval, if it provides them.
fn under_pressure(point: &LoadPoint, waited: Option<([u64; 3], [u64; 3])>, elapsed_ms: u64) -> [bool; 3] {
    let by_use = [point.cpu >= ALL_USED, point.memory >= ALL_MEMORY_USED, point.disk >= ALL_USED];
    let Some(([cpu, memory, disk], [cpu_now, memory_now, disk_now])) = waited else { return by_use };
    let is_much = |now: u64, before: u64, limit: u64| now.saturating_sub(before) * 100 >= elapsed_ms * limit;
    [
        is_much(cpu_now, cpu, MUCH_WAITING),
        is_much(memory_now, memory, MUCH_WAITING_FOR_MEMORY),
        is_much(disk_now, disk, MUCH_WAITING),
    ]
}

/// Halves the number of points. Each new point takes the higher load of the two that it replaces.
fn join_neighbours(points: &mut Vec<LoadPoint>) {
    let join = |pair: &[LoadPoint]| {
        pair.iter().copied().reduce(|a, b| LoadPoint {
            second: b.second,
            cpu: a.cpu.max(b.cpu),
            memory: a.memory.max(b.memory),
            disk: a.disk.max(b.disk),
        })
    };
    *points = points.chunks(2).filter_map(join).collect();
}

fn percent(part: u64, whole: u64) -> u8 {
    u8::try_from((part.saturating_mul(100) / whole.max(1)).min(100)).unwrap_or(100)
}

impl Counters {
    /// `None` if the times of the CPU or the size of the memory cannot be read.
    fn read(texts: &LoadTexts) -> Option<Self> {
        // Only ratios of times are used, so the length of a tick does not matter.
        let machine =
            ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 100, page_size: 4096, is_little_endian: true };
        let cpu = KernelStats::from_buf_read(texts.stat.as_bytes(), &machine).ok()?.total;
        let idle = cpu.idle + cpu.iowait.unwrap_or(0);
        let used =
            cpu.user + cpu.nice + cpu.system + [cpu.irq, cpu.softirq, cpu.steal].into_iter().flatten().sum::<u64>();
        let memory = Meminfo::from_buf_read(texts.meminfo.as_bytes()).ok()?;
        let available = memory.mem_available.unwrap_or(memory.mem_free + memory.cached);
        // The other files may be missing, for example in a container.
        let disks = DiskStats::from_buf_read(texts.diskstats.as_bytes()).map(|disks| disks.0).unwrap_or_default();
        let is_disk = |name: &str| !["loop", "ram", "zram"].iter().any(|other| name.starts_with(other));
        let waited = [&texts.cpu_pressure, &texts.memory_pressure, &texts.io_pressure].map(|text| waited(text));
        Some(Self {
            cpu_used: used,
            cpu_all: used + idle,
            memory: percent(memory.mem_total.saturating_sub(available), memory.mem_total),
            disks: disks.into_iter().filter(|d| is_disk(&d.name)).map(|d| (d.name, d.time_in_progress)).collect(),
            waited: match waited {
                [Some(cpu), Some(memory), Some(disk)] => Some([cpu, memory, disk]),
                _ => None,
            },
        })
    }
}

/// How long at least one process has waited, in milliseconds. Older kernels have only this first line for the CPU.
fn waited(text: &str) -> Option<u64> {
    Some(procfs_core::parse_pressure_record(text.lines().next()?).ok()?.total / 1000)
}

#[cfg(test)]
mod tests;
