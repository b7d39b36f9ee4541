use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use belay_engine::{Site, SiteAnswer, WatchedSite};
use belay_facts::Span;
use belay_steps::KnownSite;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::client::SiteClient;

/// How often each site is requested.
const INTERVAL: Duration = Duration::from_secs(2);
/// The mean time between two requests to any site, which makes the rounds of many sites longer.
const PER_SITE: Duration = Duration::from_millis(100);
/// How many answers count for the median time of a site.
const MAX_TIMES: usize = 1000;

/// Requests sites again and again until it is dropped.
pub struct SiteWatch {
    known: Vec<KnownSite>,
    histories: Arc<Mutex<Vec<RouteHistory>>>,
    client: watch::Sender<Arc<SiteClient>>,
    /// The task that sends the requests. It is aborted when the watch is dropped.
    _task: JoinSet<()>,
}

/// What was seen of one site.
#[derive(Clone, Debug)]
pub struct RouteHistory {
    /// The end of the last good answer.
    last_good: Instant,
    /// When the first bad answer came since then.
    bad_since: Option<Instant>,
    /// When the last answer came, and the answer.
    pub last: Option<(Instant, SiteAnswer)>,
    away: Duration,
    times: Vec<Span>,
}

impl RouteHistory {
    const fn new(now: Instant) -> Self {
        Self { last_good: now, bad_since: None, last: None, away: Duration::ZERO, times: Vec::new() }
    }

    fn add(&mut self, now: Instant, answer: SiteAnswer, known: &KnownSite) {
        if !answer.is_worse_than(&known.answer) {
            if self.bad_since.take().is_some() {
                self.away += now.duration_since(self.last_good);
                // What came before the outage says nothing about the version that serves now.
                self.times.clear();
            }
            self.last_good = now;
            if self.times.len() < MAX_TIMES {
                self.times.push(answer.took);
            }
        } else {
            self.bad_since.get_or_insert(now);
        }
        self.last = Some((now, answer));
    }

    fn report(&self, known: &KnownSite, now: Instant) -> WatchedSite {
        let mut times = self.times.clone();
        times.sort();
        let median = times.get(times.len() / 2).copied();
        let last = self.last.as_ref().map(|(_, answer)| answer.clone());
        let last = last.map(|answer| match median {
            Some(took) if self.bad_since.is_none() => SiteAnswer { took, ..answer },
            _ => answer,
        });
        let away = self.away + self.bad_since.map_or(Duration::ZERO, |_| now.duration_since(self.last_good));
        known.with_answer(last, away.into())
    }
}

impl SiteWatch {
    /// Begins at once. Must be called inside a tokio runtime.
    pub fn begin(known: Vec<KnownSite>, client: SiteClient) -> Self {
        let now = Instant::now();
        let histories = Arc::new(Mutex::new(vec![RouteHistory::new(now); known.len()]));
        let (client, clients) = watch::channel(Arc::new(client));
        let mut task = JoinSet::new();
        task.spawn(repeat(known.clone(), Arc::clone(&histories), clients));
        Self { known, histories, client, _task: task }
    }

    /// Uses another client from now on, because the old one's port forwards are gone.
    pub fn continue_with(&self, client: SiteClient) {
        self.client.send_replace(Arc::new(client));
    }

    pub fn known(&self) -> &[KnownSite] {
        &self.known
    }

    /// What was seen of each site so far, in the order of [`Self::known`].
    pub fn histories(&self) -> Vec<RouteHistory> {
        lock(&self.histories).clone()
    }

    pub fn report(&self) -> Vec<WatchedSite> {
        let now = Instant::now();
        self.histories().iter().zip(&self.known).map(|(history, known)| history.report(known, now)).collect()
    }
}

async fn repeat(
    known: Vec<KnownSite>,
    histories: Arc<Mutex<Vec<RouteHistory>>>,
    clients: watch::Receiver<Arc<SiteClient>>,
) {
    let sites: Vec<Site> = known.iter().map(|known| known.site.clone()).collect();
    let round = INTERVAL.max(PER_SITE * u32::try_from(sites.len()).unwrap_or(u32::MAX));
    loop {
        let began = Instant::now();
        let client = Arc::clone(&clients.borrow());
        let answers = client.ask_all(&sites).await;
        let now = Instant::now();
        for ((history, answer), known) in lock(&histories).iter_mut().zip(answers).zip(&known) {
            answer.into_iter().for_each(|answer| history.add(now, answer, known));
        }
        tokio::time::sleep(round.saturating_sub(began.elapsed())).await;
    }
}

fn lock(histories: &Mutex<Vec<RouteHistory>>) -> MutexGuard<'_, Vec<RouteHistory>> {
    histories.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, millis: u64) -> SiteAnswer {
        SiteAnswer { status: Some(status), took: Span::millis(millis), ..SiteAnswer::default() }
    }

    #[test]
    fn an_outage_lasts_from_the_last_good_answer_to_the_next() {
        let site = Site { url: "http://shop.example/".into(), endpoint: "192.0.2.1:80".into() };
        let known = KnownSite { site, answer: answer(200, 9) };
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut history = RouteHistory::new(begin);
        for (second, status, took) in
            [(2, 200, 500), (4, 502, 1), (6, 404, 1), (8, 200, 30), (10, 200, 10), (12, 302, 20)]
        {
            history.add(at(second), answer(status, took), &known);
        }
        let report = history.report(&known, at(13));
        assert_eq!((report.away, report.now), (Span::seconds(6), Some(answer(302, 20))), "the median of 30, 10 and 20");
        history.add(at(14), answer(403, 1), &known);
        let report = history.report(&known, at(20));
        assert_eq!((report.away, report.now), (Span::seconds(14), Some(answer(403, 1))), "it is still away");
        assert_eq!(history.bad_since, Some(at(14)));
    }
}
