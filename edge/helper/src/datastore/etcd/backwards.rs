//! Reads the live keys of etcd in one pass, by walking its B+ tree from the newest revision to the oldest.

use belay_objects::{Message, Newest, Value};

use super::be_u64;
use super::bolt::{Bolt, BoltError, Bucket};
use super::page::{Page, Part};

/// Calls `each` with every live key of the store and its value, newest change first.
///
/// The bucket is keyed by revision, so in reverse order the first record of a key is its current state. One pass is therefore enough, and
/// only the set of keys already seen is kept in memory.
pub(super) fn each_live(bolt: &Bolt, keys: &Bucket, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), BoltError> {
    let mut newest = Newest::default();
    let mut walk = Walk { bolt, left: bolt.meta.pages, last: Vec::new(), spare: Vec::new(), ahead: Vec::new() };
    let first = bolt.first_page(keys)?;
    walk.page(&first, 0, &mut |revision_key, record| {
        // A revision key has 8 bytes of main revision, `_`, 8 bytes of sub-revision, and `t` if the record is a deletion.
        let is_tombstone = revision_key.get(17) == Some(&b't');
        if be_u64(revision_key, 0).is_none() || be_u64(revision_key, 9).is_none() {
            return;
        }
        let (mut key, mut value) = (&b""[..], &b""[..]);
        for field in Message(record) {
            match field {
                (1, Value::Bytes(bytes)) => key = bytes,
                (5, Value::Bytes(bytes)) => value = bytes,
                _ => {}
            }
        }
        // etcdutl raises the revision by writing a record without a key. A tombstone must also mark its key as seen.
        if !key.is_empty() && newest.is_first(key) && !is_tombstone {
            each(key, value);
        }
    })
}

/// The state of a reverse traversal: how many more pages may be read, and the last key seen.
struct Walk<'a> {
    bolt: &'a Bolt,
    left: u64,
    last: Vec<u8>,
    /// The buffer of a finished page, kept for reuse.
    spare: Vec<u8>,
    /// A read-ahead buffer for each depth, with child pages that are adjacent in the file and were read together.
    ahead: Vec<Ahead>,
}

#[derive(Default)]
struct Ahead {
    first_page: u64,
    valid_bytes: usize,
    bytes: Vec<u8>,
}

/// How many pages are read at once, because a system call takes as long as copying a page.
const AT_ONCE: u64 = 16;

impl Walk<'_> {
    fn page(&mut self, page: &Page, depth: usize, each: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), BoltError> {
        let spent = || self.bolt.damaged(page.id, "is part of a tree that contains a cycle");
        self.left = self.left.checked_sub(1).ok_or_else(spent)?;
        if depth >= super::bolt::DEPTH {
            return Err(self.bolt.damaged(page.id, "exceeds the maximum tree depth"));
        }
        for index in (0..page.len()).rev() {
            let torn = || self.bolt.damaged(page.id, "has elements that do not fit into it");
            match page.part(index).ok_or_else(torn)? {
                Part::Child(child) => {
                    let child = self.child(page, index, child, depth)?;
                    self.page(&child, depth + 1, each)?;
                    self.spare = child.bytes;
                }
                Part::Leaf(key, value) => {
                    if !self.last.is_empty() && self.last.as_slice() <= key {
                        return Err(self.bolt.damaged(page.id, "has keys that are not in order"));
                    }
                    self.last.clear();
                    self.last.extend_from_slice(key);
                    each(key, value);
                }
            }
        }
        Ok(())
    }

    /// Returns page `id`, the child of `parent` at `index`. Also reads ahead the preceding children that directly precede it in the file.
    fn child(&mut self, parent: &Page, index: usize, id: u64, depth: usize) -> Result<Page, BoltError> {
        let size = self.bolt.meta.page_size;
        let buffer = std::mem::take(&mut self.spare);
        if self.ahead.len() <= depth {
            self.ahead.resize_with(depth + 1, Ahead::default);
        }
        let Some(ahead) = self.ahead.get_mut(depth) else { return self.bolt.page_into(id, buffer) };
        let mut offset =
            id.checked_sub(ahead.first_page).and_then(|pages| usize::try_from(pages.checked_mul(size)?).ok());
        if offset.is_none_or(|offset| offset >= ahead.valid_bytes) {
            let is_adjacent = |back: &u64| {
                let child = usize::try_from(*back).ok().and_then(|back| parent.part(index.checked_sub(back)?));
                matches!(child, Some(Part::Child(child)) if child.checked_add(*back) == Some(id))
            };
            let preceding_pages = (1..AT_ONCE).take_while(is_adjacent).count() as u64;
            if preceding_pages == 0 {
                return self.bolt.page_into(id, buffer);
            }
            ahead.first_page = id - preceding_pages;
            ahead.valid_bytes = self.bolt.read_pages(ahead.first_page, preceding_pages + 1, &mut ahead.bytes)?;
            offset = usize::try_from(preceding_pages * size).ok();
        }
        let bytes = offset.and_then(|offset| ahead.bytes.get(offset..offset + usize::try_from(size).ok()?));
        let mut content = buffer;
        content.clear();
        content.extend_from_slice(bytes.unwrap_or_default());
        self.bolt.with_overflow_pages(id, content)
    }
}
