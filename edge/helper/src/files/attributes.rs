//! Copies the owner, mode, times and extended attributes of a file.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, Gid, Timespec, Timestamps, Uid, XattrFlags, chownat, lgetxattr, lgetxattr_query, llistxattr,
    llistxattr_query, lremovexattr, lsetxattr, utimensat,
};

/// Gives `to` the owner, mode, extended attributes and times of `from`. Does not follow links.
pub(crate) fn copy_attributes(from: &Path, to: &Path) -> io::Result<()> {
    let meta = fs::symlink_metadata(from)?;
    let (uid, gid) = (Uid::from_raw(meta.uid()), Gid::from_raw(meta.gid()));
    chownat(CWD, to, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW)?;
    // Set the mode after the owner, because a change of the owner clears the set-id bits.
    if !meta.file_type().is_symlink() {
        fs::set_permissions(to, meta.permissions())?;
    }
    copy_xattrs(from, to)?;
    let time = |seconds, nanoseconds| Timespec { tv_sec: seconds, tv_nsec: nanoseconds };
    let times = Timestamps {
        last_access: time(meta.atime(), meta.atime_nsec()),
        last_modification: time(meta.mtime(), meta.mtime_nsec()),
    };
    Ok(utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Copies the extended attributes, if the file system has any.
pub(crate) fn copy_xattrs(from: &Path, to: &Path) -> io::Result<()> {
    for name in xattr_names(from)? {
        let length = lgetxattr_query(from, name.as_slice())?;
        let mut value = vec![0u8; length];
        let length = lgetxattr(from, name.as_slice(), &mut value)?;
        value.truncate(length);
        lsetxattr(to, name.as_slice(), &value, XattrFlags::empty())?;
    }
    Ok(())
}

/// Removes the extended attributes that `from` has lost since it was copied to `to`. SELinux lets no file lose its label.
pub(crate) fn remove_extra_xattrs(from: &Path, to: &Path) -> io::Result<()> {
    let wanted = xattr_names(from)?;
    let lost = xattr_names(to)?.into_iter().filter(|name| !wanted.contains(name) && !name.starts_with(b"security."));
    lost.into_iter().try_for_each(|name| Ok(lremovexattr(to, name.as_slice())?))
}

fn xattr_names(path: &Path) -> io::Result<Vec<Vec<u8>>> {
    let Ok(length) = llistxattr_query(path) else { return Ok(Vec::new()) };
    let mut names = vec![0u8; length];
    let length = llistxattr(path, &mut names)?;
    names.truncate(length);
    Ok(names.split(|&byte| byte == 0).filter(|name| !name.is_empty()).map(<[u8]>::to_vec).collect())
}
