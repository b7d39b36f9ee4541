//! Lists objects, page by page or from the cache of the API server.

use std::fmt::Debug;

use kube::api::ListParams;
use serde::de::DeserializeOwned;

use crate::{Api, ClusterError, Read};

const PAGE: u32 = 500;
/// How often a list starts again. This is needed when the token of a page expires, because the datastore compacts every
/// five minutes.
const MAX_RESTARTS: u32 = 2;
const EXPIRED: u16 = 410;

impl Api {
    /// Reads all objects of a kind, page by page. Without a `resourceVersion`, the API server never answers from a
    /// stale cache.
    pub(crate) async fn list<K>(&self, read: Read, objects: &kube::Api<K>) -> Result<Vec<K>, ClusterError>
    where
        K: Clone + DeserializeOwned + Debug,
    {
        self.pages(read, objects, &ListParams::default().limit(PAGE)).await
    }

    /// Reads all objects of a kind from the API server's cache, in one page. The cache is filled at the start and then
    /// updated by a watch; the server itself and the controllers use it as well. A consistent list is slower: with kine
    /// the API server waits up to a second for each, until its cache has caught up with the datastore (measured on K3s
    /// 1.35 with SQLite).
    pub(crate) async fn list_cached<K>(&self, read: Read, objects: &kube::Api<K>) -> Result<Vec<K>, ClusterError>
    where
        K: Clone + DeserializeOwned + Debug,
    {
        self.summaries(read, objects, |object| object).await
    }

    /// Like `list_cached`, but keeps only a summary of each object.
    pub(crate) async fn summaries<K, T>(
        &self,
        read: Read,
        objects: &kube::Api<K>,
        summary: fn(K) -> T,
    ) -> Result<Vec<T>, ClusterError>
    where
        K: Clone + DeserializeOwned + Debug,
    {
        let first =
            if self.pages_all_lists { ListParams::default().limit(PAGE) } else { ListParams::default().match_any() };
        self.map_pages(read, objects, &first, summary).await
    }

    /// Reads all objects that `first` selects, page by page.
    pub(crate) async fn pages<K>(
        &self,
        read: Read,
        objects: &kube::Api<K>,
        first: &ListParams,
    ) -> Result<Vec<K>, ClusterError>
    where
        K: Clone + DeserializeOwned + Debug,
    {
        self.map_pages(read, objects, first, |object| object).await
    }

    async fn map_pages<K, T>(
        &self,
        read: Read,
        objects: &kube::Api<K>,
        first: &ListParams,
        map: fn(K) -> T,
    ) -> Result<Vec<T>, ClusterError>
    where
        K: Clone + DeserializeOwned + Debug,
    {
        let mut restarts = 0;
        let mut found = Vec::new();
        let mut page = first.clone();
        loop {
            match self.ask(read.action(), objects.list(&page)).await {
                Ok(list) => {
                    found.extend(list.items.into_iter().map(map));
                    match list.metadata.continue_.filter(|token| !token.is_empty()) {
                        Some(token) => page = next_page(first, &token),
                        None => return Ok(found),
                    }
                }
                Err(ClusterError::Status { status: EXPIRED, .. }) if restarts < MAX_RESTARTS => {
                    restarts += 1;
                    found.clear();
                    page = first.clone();
                }
                Err(error) => return Err(error.with_missing_right(&read.right(""))),
            }
        }
    }
}

/// The token contains the revision, and the API refuses a request that also has a `resourceVersion`. It does not contain the selectors.
fn next_page(first: &ListParams, token: &str) -> ListParams {
    ListParams { resource_version: None, version_match: None, ..first.clone() }.limit(PAGE).continue_token(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_page_keeps_the_selectors_but_not_the_revision() {
        let selected = ListParams::default().labels("app=web").fields("spec.nodeName=n1");
        assert_eq!(next_page(&selected.clone().match_any(), "t"), selected.limit(PAGE).continue_token("t"));
    }
}
