//! Determines the components of a cached binary. Unpacking takes seconds, so the result is cached next to the binary.

use std::fs::File;
use std::path::{Path, PathBuf};

use belay_checks::{Components, Contents};
use belay_facts::Digest;
use belay_journal::{at_low_priority, durable};
use serde::{Deserialize, Serialize};

use super::{Release, build_info, digest_of, image_list};

#[derive(Serialize, Deserialize)]
struct CacheEntry {
    sha256: Digest,
    components: Option<Components>,
}

impl Release {
    /// Returns `None` if the components cannot be read from the binary.
    pub async fn components(&self) -> Option<Components> {
        if let Some(cache_entry) = self.cache_entry() {
            return cache_entry.components;
        }
        let contents = CacheEntry { sha256: self.digest, components: components_of(&self.path, self.digest).await };
        // If the result cannot be cached, the next command unpacks the binary again.
        let _ = durable::replace(&path_beside(&self.path), &serde_json::to_vec(&contents).unwrap_or_default(), 0o600);
        contents.components
    }

    /// Like [`Self::components`], but only if that needs no unpacking.
    #[must_use]
    pub fn cached_components(&self) -> Option<Components> {
        self.cache_entry()?.components
    }

    fn cache_entry(&self) -> Option<CacheEntry> {
        read_cache_entry(&self.path).filter(|cache_entry| cache_entry.sha256 == self.digest)
    }
}

/// Reads the components of any K3s binary on this machine. Returns `None` if its digest differs or they cannot be read.
async fn components_of(binary: &Path, digest: Digest) -> Option<Components> {
    let binary = binary.to_owned();
    let read = move || {
        digest_of(&binary).ok().filter(|(found, _)| *found == digest)?;
        build_info::read(|| File::open(&binary).ok())
    };
    tokio::task::spawn_blocking(at_low_priority(read)).await.ok().flatten()
}

/// What [`Release::components`] has found in a binary of the cache.
#[must_use]
pub fn cached_components(binary: &Path) -> Option<Components> {
    read_cache_entry(binary)?.components
}

/// Returns what is cached about this binary's release: its components and its image list.
#[must_use]
pub fn cached_contents(binary: &Path) -> Contents {
    let list = std::fs::read_to_string(binary.with_file_name("k3s-images.txt")).unwrap_or_default();
    Contents::of_release(cached_components(binary).as_ref(), &image_list::parse(&list).unwrap_or_default())
}

fn read_cache_entry(binary: &Path) -> Option<CacheEntry> {
    serde_json::from_slice(&std::fs::read(path_beside(binary)).ok()?).ok()
}

fn path_beside(binary: &Path) -> PathBuf {
    binary.with_extension("components.json")
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use ruzstd::encoding::{CompressionLevel, compress_to_vec};

    use super::super::tests::numbers;
    use super::super::{Origin, fetch};
    use super::*;

    const MODULES: &str = "path\tgithub.com/k3s-io/k3s/cmd/server\n\
        dep\tgithub.com/containerd/containerd\tv1.7.28\th1:a=\n\
        dep\tgithub.com/containerd/containerd/api\tv1.11.1\th1:a=\n\
        dep\tgithub.com/containerd/containerd/v2\tv2.2.3\n=>\tgithub.com/k3s-io/containerd/v2\tv2.3.2-k3s2\th1:a=\n\n\
        dep\tgithub.com/flannel-io/flannel\tv0.28.4\th1:a=\n\
        dep\tgithub.com/k3s-io/kine\tv0.16.1\th1:a=\n\
        dep\tgo.etcd.io/etcd/server/v3\tv3.6.12\n=>\tgithub.com/k3s-io/etcd/server/v3\tv3.7.1-k3s1\th1:a=\n\n\
        dep\tk8s.io/kubernetes\tv1.36.1\n=>\t../kubernetes\t(devel)\t\n\n";
    const TRAEFIK: &str = "docker.io/rancher/mirrored-library-traefik:3.7.13";
    const TOLD: &str = "Kubernetes of an unknown version, etcd 3.7.1, containerd 2.3.2, kine 0.16.1";

    fn record(modules: &str) -> Vec<u8> {
        let length = modules.len() + 32;
        let length = [u8::try_from(length % 128).unwrap() | 0x80, u8::try_from(length / 128).unwrap()];
        let head = b"\xff Go buildinf:\x08\x02";
        [&head[..], &[0; 16], b"\x08go1.26.4", &length, &[0xf0; 16], modules.as_bytes(), &[0xf1; 16]].concat()
    }

    /// The wrapper and another program have records of their own, and both magics also stand where they mean nothing.
    fn binary(modules: &str, padding: usize) -> Vec<u8> {
        let other = record(&MODULES.replace("3.7.1", "9.9.9"));
        let inner = [b"\xff Go buildinf: no record".to_vec(), vec![0; padding], record(modules)].concat();
        let mut archive = tar::Builder::new(Vec::new());
        let runc = record(&format!(
            "path\tgithub.com/opencontainers/runc\nmod\tgithub.com/opencontainers/runc\tv1.4.2+dirty\t\n{MODULES}"
        ));
        for (name, content) in [("./bin/cni", &other), ("./bin/k3s", &inner), ("./bin/runc", &runc)] {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_size(content.len() as u64);
            header.set_cksum();
            archive.append(&header, content.as_slice()).unwrap();
        }
        let packed = compress_to_vec(archive.into_inner().unwrap().as_slice(), CompressionLevel::Uncompressed);
        [&b"\x7fELF\x28\xb5\x2f\xfd"[..], &other, &vec![0; padding], &packed, b"more of the wrapper"].concat()
    }

    fn told(binary: &[u8]) -> Option<String> {
        build_info::read(|| Some(Cursor::new(binary))).map(|components| components.to_string())
    }

    #[test]
    fn the_inner_program_tells_its_components_wherever_its_record_lies() {
        for padding in [0, 512 * 1024 - 30, 1024 * 1024 - 30, 1024 * 1024 - 300] {
            assert_eq!(told(&binary(MODULES, padding)).as_deref(), Some(TOLD), "{padding}");
        }
    }

    #[test]
    fn a_binary_that_is_built_otherwise_tells_nothing() {
        assert_eq!(told(&binary(&MODULES.replace("kine", "other"), 0)), None);
        assert_eq!(told(&record(MODULES)), None);
        assert_eq!(told(b""), None);
    }

    #[test]
    fn a_cut_binary_tells_nothing_wrong_and_a_damaged_one_does_no_harm() {
        let (whole, mut next) = (binary(MODULES, 0), numbers(2));
        for _ in 0..500 {
            let cut = told(&whole[..next() % whole.len()]);
            assert!(cut.is_none_or(|told| told == TOLD));
            let mut damaged = whole.clone();
            damaged[next() % whole.len()] = next().to_le_bytes()[0];
            assert!(told(&damaged).is_none_or(|told| !told.contains("9.9.9")));
        }
    }

    #[tokio::test]
    async fn the_kept_answer_is_only_for_the_binary_that_gave_it() {
        let (mirror, cache) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (tag, origin) = ("v1.37.2+k3s1".parse().unwrap(), Origin::Directory(mirror.path().to_owned()));
        let folder = mirror.path().join("v1.37.2+k3s1");
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(folder.join("k3s-images.txt"), TRAEFIK).unwrap();
        for etcd in ["3.7.1", "3.7.2"] {
            let binary = binary(&MODULES.replace("3.7.1", etcd), 0);
            std::fs::write(folder.join("sha256sum-amd64.txt"), format!("{}  k3s\n", Digest::of(&binary).hex()))
                .unwrap();
            std::fs::write(folder.join("k3s"), binary).unwrap();
            let release =
                fetch(&tag, "amd64", &origin, &crate::Trust::default(), cache.path(), |_, _| {}).await.unwrap();
            let found = release.components().await.unwrap();
            assert_eq!(found.etcd.as_deref(), Some(etcd));
            assert_eq!((found.runc.as_deref(), found.flannel.as_deref()), (Some("v1.4.2+dirty"), Some("0.28.4")));
            assert_eq!(cached_contents(&release.path), Contents::of_release(Some(&found), &[TRAEFIK.to_owned()]));
            assert_ne!(cached_contents(&release.path), Contents::of_release(Some(&found), &[]));
            assert_eq!(cached_components(&release.path), Some(found));
            assert_eq!(components_of(&release.path, Digest::of(b"another")).await, None);
        }
    }
}
