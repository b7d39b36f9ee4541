//! Reads a file of bbolt, the database in which etcd stores its data. The file consists of pages, which form one B+ tree per *bucket*
//! (table).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use super::page::{Leaf, Node, PAGE_HEADER, Page};
use super::{le_u32, le_u64};

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// The number of bytes of a meta page that the checksum covers. `META` is the length including the checksum.
const SUMMED: usize = 56;
pub(super) const META: usize = 64;
/// Deeper than any tree of 2^64 pages could be.
pub(super) const DEPTH: usize = 32;
/// The largest value in etcd is a few MiB, so a longer page chain indicates damage.
const LARGEST: u64 = 256 * 1024 * 1024;

/// An error from an operation on a bbolt file.
#[derive(Debug, thiserror::Error)]
pub enum BoltError {
    #[error("{path} could not be {doing}: {source}", path = .path.display())]
    Io { path: PathBuf, doing: &'static str, source: io::Error },
    #[error("{path} is not a bbolt database: neither of its two meta pages is intact", path = .path.display())]
    Meta { path: PathBuf },
    #[error("{path} is damaged: page {page} {why}", path = .path.display())]
    Damaged { path: PathBuf, page: u64, why: &'static str },
    #[error("{path} was modified while it was being read", path = .path.display())]
    Written { path: PathBuf },
}

/// One of the two meta pages of a bbolt file. The one with the higher transaction ID is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Meta {
    pub page_size: u64,
    pub root: u64,
    pub sequence: u64,
    /// The number of pages in use, which is also the ID of the first page that was never used.
    pub pages: u64,
    pub txid: u64,
}

impl Meta {
    /// Parses a meta page, including its header. The layout is in bbolt `internal/common/meta.go`. Assumes little endian, which holds for
    /// every architecture of K3s except s390x.
    fn parse(bytes: &[u8]) -> Option<Self> {
        let meta = bytes.get(PAGE_HEADER..PAGE_HEADER + META)?;
        let whole = le_u32(meta, 0)? == MAGIC
            && le_u32(meta, 4)? == VERSION
            && le_u64(meta, SUMMED)? == fnv(meta.get(..SUMMED)?);
        let page_size = u64::from(le_u32(meta, 8)?);
        (whole && (1024..=65536).contains(&page_size) && page_size.is_power_of_two()).then_some(Self {
            page_size,
            root: le_u64(meta, 16)?,
            sequence: le_u64(meta, 24)?,
            pages: le_u64(meta, 40)?,
            txid: le_u64(meta, 48)?,
        })
    }

    /// Encodes the meta page without a freelist. bbolt then finds the free pages itself when it opens the file.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut page = Page::header(self.txid % 2, 0x04, 0, 0);
        let mut meta = Vec::new();
        meta.extend(MAGIC.to_le_bytes());
        meta.extend(VERSION.to_le_bytes());
        meta.extend(u32::try_from(self.page_size).unwrap_or(4096).to_le_bytes());
        meta.extend(0_u32.to_le_bytes());
        for number in [self.root, self.sequence, u64::MAX, self.pages, self.txid] {
            meta.extend(number.to_le_bytes());
        }
        let sum = fnv(&meta);
        meta.extend(sum.to_le_bytes());
        page.extend(meta);
        page
    }
}

/// FNV-1a with 64 bits.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// Recomputes the checksum of every meta page in `bytes`, so that fuzzer inputs pass the checksum test.
#[cfg(feature = "fuzzing")]
pub(crate) fn seal(bytes: &mut [u8]) {
    for at in std::iter::once(0).chain((10..=16).map(|bit| 1_usize << bit)) {
        let Some(meta) = bytes.get_mut(at + PAGE_HEADER..at + PAGE_HEADER + META) else { return };
        if le_u32(meta, 0) == Some(MAGIC) {
            let sum = fnv(meta.get(..SUMMED).unwrap_or_default());
            meta.iter_mut().skip(SUMMED).zip(sum.to_le_bytes()).for_each(|(to, byte)| *to = byte);
        }
    }
}

/// A bucket: either a separate tree or, if it is small, stored inline in its parent's leaf.
#[derive(Clone, Debug)]
pub enum Bucket {
    Tree(u64),
    Inline(Page),
}

/// A read-only view of a bbolt file at one transaction.
///
/// Safe on any input: invalid content results in [`BoltError::Damaged`], never in a panic, and a traversal reads no page twice. It takes no
/// lock, so it can read a file that is in use; call [`Bolt::unchanged`] afterwards.
#[derive(Debug)]
pub struct Bolt {
    pub(super) file: File,
    pub(super) path: PathBuf,
    pub(super) meta: Meta,
    length: u64,
}

impl Bolt {
    /// Opens for reading.
    ///
    /// # Errors
    /// When it cannot be read or is no bbolt file.
    pub fn open(path: &Path) -> Result<Self, BoltError> {
        let failed = |source| BoltError::Io { path: path.into(), doing: "opened", source };
        let file = File::open(path).map_err(failed)?;
        let length = file.metadata().map_err(failed)?.len();
        let meta = latest_meta(&file, path)?;
        Ok(Self { file, path: path.into(), meta, length })
    }

    /// Checks that no transaction was committed since the file was opened. bbolt reuses a transaction's pages only two transactions later,
    /// so if this succeeds, everything read so far is consistent.
    ///
    /// # Errors
    /// If the file was modified or can no longer be read.
    pub fn unchanged(&self) -> Result<(), BoltError> {
        match latest_meta(&self.file, &self.path)? == self.meta {
            true => Ok(()),
            false => Err(BoltError::Written { path: self.path.clone() }),
        }
    }

    pub(super) fn damaged(&self, page: u64, why: &'static str) -> BoltError {
        BoltError::Damaged { path: self.path.clone(), page, why }
    }

    /// The bucket that holds all others.
    #[must_use]
    pub fn root(&self) -> Bucket {
        Bucket::Tree(self.meta.root)
    }

    pub(super) fn page(&self, id: u64) -> Result<Page, BoltError> {
        self.page_into(id, Vec::new())
    }

    /// Reads page `id`, reusing `buffer`.
    pub(super) fn page_into(&self, id: u64, mut buffer: Vec<u8>) -> Result<Page, BoltError> {
        let length = self.read_pages(id, 1, &mut buffer)?;
        buffer.truncate(length);
        self.with_overflow_pages(id, buffer)
    }

    /// Reads `count` consecutive pages into the start of `buffer`, and returns their length in bytes.
    pub(super) fn read_pages(&self, first: u64, count: u64, buffer: &mut Vec<u8>) -> Result<usize, BoltError> {
        let size = self.meta.page_size;
        if first < 2 || first.saturating_add(count) > self.meta.pages {
            return Err(self.damaged(first, "is not one of the pages in use"));
        }
        let (at, bytes) = (first.saturating_mul(size), count.saturating_mul(size));
        if bytes > LARGEST || at.saturating_add(bytes) > self.length {
            return Err(self.damaged(first, "is beyond the end of the file"));
        }
        let length = usize::try_from(bytes).unwrap_or(0);
        // The existing content is overwritten, so only the added part needs to be initialized.
        if buffer.len() < length {
            buffer.resize(length, 0);
        }
        self.read(buffer.get_mut(..length).unwrap_or_default(), at)?;
        Ok(length)
    }

    /// Completes the page that starts with `content` by reading its overflow pages.
    pub(super) fn with_overflow_pages(&self, id: u64, mut content: Vec<u8>) -> Result<Page, BoltError> {
        let size = self.meta.page_size;
        let more = u64::from(le_u32(&content, 12).unwrap_or(0));
        if more > 0 {
            let (at, bytes) = (id.saturating_mul(size), more.saturating_add(1).saturating_mul(size));
            if id.saturating_add(more) >= self.meta.pages || bytes > LARGEST || at.saturating_add(bytes) > self.length {
                return Err(self.damaged(id, "is longer than the file"));
            }
            content.resize(usize::try_from(bytes).unwrap_or(0), 0);
            self.read(content.get_mut(usize::try_from(size).unwrap_or(0)..).unwrap_or_default(), at + size)?;
        }
        let page = Page::parse(content).ok_or_else(|| self.damaged(id, "has no header"))?;
        if page.id != id {
            return Err(self.damaged(id, "has the wrong page ID in its header"));
        }
        Ok(page)
    }

    fn read(&self, bytes: &mut [u8], at: u64) -> Result<(), BoltError> {
        let failed = |source| BoltError::Io { path: self.path.clone(), doing: "read", source };
        self.file.read_exact_at(bytes, at).map_err(failed)
    }

    /// The bucket of that name within the root; `None` when there is none.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn bucket(&self, name: &[u8]) -> Result<Option<Bucket>, BoltError> {
        let Some(leaf) = self.find(&self.root(), name)? else { return Ok(None) };
        self.bucket_of(&leaf).map(Some)
    }

    pub(super) fn bucket_of(&self, leaf: &Leaf) -> Result<Bucket, BoltError> {
        let damaged = |why| self.damaged(self.meta.root, why);
        if !leaf.is_bucket {
            return Err(damaged("has a plain value where a bucket should be"));
        }
        match le_u64(&leaf.value, 0).ok_or_else(|| damaged("has a bucket that is too short"))? {
            0 => {
                let inner = leaf.value.get(16..).map(<[u8]>::to_vec).and_then(Page::parse);
                inner.map(Bucket::Inline).ok_or_else(|| damaged("has a bucket without a page"))
            }
            root => Ok(Bucket::Tree(root)),
        }
    }

    /// The value of a key; `None` when it is not there.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn get(&self, bucket: &Bucket, key: &[u8]) -> Result<Option<Vec<u8>>, BoltError> {
        Ok(self.find(bucket, key)?.filter(|leaf| !leaf.is_bucket).map(|leaf| leaf.value))
    }

    fn find(&self, bucket: &Bucket, key: &[u8]) -> Result<Option<Leaf>, BoltError> {
        let mut page = self.first_page(bucket)?;
        for _ in 0..DEPTH {
            match self.node(&page)? {
                Node::Leaf(leaves) => return Ok(leaves.into_iter().find(|leaf| leaf.key == key)),
                Node::Branch(children) => {
                    let Some(child) = children.iter().rev().find(|(first, _)| first.as_slice() <= key) else {
                        return Ok(None);
                    };
                    page = self.page(child.1)?;
                }
            }
        }
        Err(self.damaged(page.id, "exceeds the maximum tree depth"))
    }

    /// The highest key of a bucket.
    ///
    /// # Errors
    /// When the file is damaged or cannot be read.
    pub fn last_key(&self, bucket: &Bucket) -> Result<Option<Vec<u8>>, BoltError> {
        let mut page = self.first_page(bucket)?;
        for _ in 0..DEPTH {
            match self.node(&page)? {
                Node::Leaf(leaves) => return Ok(leaves.into_iter().last().map(|leaf| leaf.key)),
                Node::Branch(children) => {
                    let child = children.last().ok_or_else(|| self.damaged(page.id, "is a branch without leaves"))?;
                    page = self.page(child.1)?;
                }
            }
        }
        Err(self.damaged(page.id, "exceeds the maximum tree depth"))
    }

    /// Calls `each` with every key and value of a bucket in ascending order, and checks every page on the way.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read completely.
    pub fn walk(&self, bucket: &Bucket, each: &mut dyn FnMut(&Leaf)) -> Result<(), BoltError> {
        let mut walk = Walk { bolt: self, left: self.meta.pages, last: None, each };
        let page = self.first_page(bucket)?;
        walk.page(&page, 0)
    }

    /// Reads and checks every reachable page. Returns the number of keys in plain buckets.
    ///
    /// # Errors
    /// If the file is damaged or cannot be read completely.
    pub fn check(&self) -> Result<u64, BoltError> {
        // bbolt grows the file before it uses a new page.
        let end = self.meta.pages.checked_mul(self.meta.page_size);
        if end.is_none_or(|end| end > self.length) {
            return Err(
                self.damaged(self.meta.pages, "is the next page to allocate, and is beyond the end of the file")
            );
        }
        let (mut keys, mut buckets) = (0, Vec::new());
        self.walk(&self.root(), &mut |leaf| buckets.push(leaf.clone()))?;
        for leaf in &buckets {
            self.walk(&self.bucket_of(leaf)?, &mut |_| keys += 1)?;
        }
        Ok(keys)
    }

    pub(super) fn first_page(&self, bucket: &Bucket) -> Result<Page, BoltError> {
        match bucket {
            Bucket::Tree(root) => self.page(*root),
            Bucket::Inline(page) => Ok(page.clone()),
        }
    }

    pub(super) fn node(&self, page: &Page) -> Result<Node, BoltError> {
        page.node().ok_or_else(|| self.damaged(page.id, "has elements that do not fit into it"))
    }
}

/// The state of an in-order traversal: how many more pages may be read, and the last key seen.
struct Walk<'a> {
    bolt: &'a Bolt,
    left: u64,
    last: Option<Vec<u8>>,
    each: &'a mut dyn FnMut(&Leaf),
}

impl Walk<'_> {
    fn page(&mut self, page: &Page, depth: usize) -> Result<(), BoltError> {
        self.left = self.left.checked_sub(1).ok_or_else(|| self.bolt.damaged(page.id, "is reached twice"))?;
        if depth > DEPTH {
            return Err(self.bolt.damaged(page.id, "exceeds the maximum tree depth"));
        }
        match self.bolt.node(page)? {
            Node::Branch(children) => {
                for (_, child) in children {
                    self.page(&self.bolt.page(child)?, depth + 1)?;
                }
            }
            Node::Leaf(leaves) => {
                for leaf in leaves {
                    if self.last.as_ref().is_some_and(|last| *last >= leaf.key) {
                        return Err(self.bolt.damaged(page.id, "has keys that are not in order"));
                    }
                    (self.each)(&leaf);
                    self.last = Some(leaf.key);
                }
            }
        }
        Ok(())
    }
}

fn latest_meta(file: &File, path: &Path) -> Result<Meta, BoltError> {
    let at = |offset: u64| {
        let mut bytes = [0; PAGE_HEADER + META];
        file.read_exact_at(&mut bytes, offset).ok()?;
        Meta::parse(&bytes)
    };
    // If the first meta page is torn, the page size is unknown, so try every possible size.
    let first = at(0);
    let sizes = first.map_or_else(|| (10..=16).map(|bit| 1_u64 << bit).collect(), |meta| vec![meta.page_size]);
    let second = sizes.into_iter().find_map(|size| at(size).filter(|meta| meta.page_size == size));
    first.into_iter().chain(second).max_by_key(|meta| meta.txid).ok_or_else(|| BoltError::Meta { path: path.into() })
}
