//! Detects a directory that disappears with its container, or when the machine restarts.

use std::path::Path;

use crate::location::PayloadLocation;

/// Describes the mount of `path` if it is temporary. `mounts` has the format of `/proc/self/mountinfo`.
fn describe_temporary_mount(mounts: &str, path: &Path, is_fargate: bool) -> Option<&'static str> {
    let mounts = mounts.lines().filter_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        let mut fields = mount.split(' ').skip(3);
        let root = fields.next()?;
        let mount_point = fields.next()?.replace("\\040", " ");
        path.starts_with(&mount_point).then_some((
            mount_point.len(),
            root,
            file_system.split(' ').next()?,
        ))
    });
    // Of several mounts at one point, the last is visible.
    let (_, root, kind) = mounts.max_by_key(|(length, ..)| *length)?;
    match kind {
        "tmpfs" | "ramfs" => Some("a file system in memory"),
        "overlay" | "aufs" | "fuse.fuse-overlayfs" => Some("a container's own file system"),
        _ if root.contains("kubernetes.io~empty-dir") => Some("an emptyDir volume"),
        _ if is_fargate && !kind.starts_with("nfs") => Some("the storage of a Fargate task"),
        _ => None,
    }
}

impl PayloadLocation {
    /// Describes the store's file system if its contents are lost with a container or at a restart.
    pub fn temporary_mount(&self) -> Option<&'static str> {
        let existing_ancestor = self
            .directory()?
            .ancestors()
            .find_map(|path| path.join(".").canonicalize().ok())?;
        let is_fargate =
            std::env::var("AWS_EXECUTION_ENV").is_ok_and(|value| value == "AWS_ECS_FARGATE");
        describe_temporary_mount(
            &std::fs::read_to_string("/proc/self/mountinfo").ok()?,
            &existing_ancestor,
            is_fargate,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_decides_whether_a_path_is_temporary() {
        let mounts = "1 0 0:1 / / rw - overlay overlay rw\n\
            2 1 8:1 /volumes/a /my\\040data rw shared:1 - ext4 /dev/sda1 rw\n\
            3 2 0:2 / /my\\040data/run rw - tmpfs tmpfs rw\n\
            4 1 8:1 /pods/1/volumes/kubernetes.io~empty-dir/a /scratch rw - xfs /dev/sda1 rw\n\
            5 1 0:3 / /efs rw - nfs4 server:/ rw\n";
        for (path, is_fargate, expected) in [
            ("/my data/payloads", false, None),
            ("/my database", false, Some("a container's own file system")),
            ("/my data/run/a", false, Some("a file system in memory")),
            ("/scratch", false, Some("an emptyDir volume")),
            ("/my data", true, Some("the storage of a Fargate task")),
            ("/efs/a", true, None),
        ] {
            assert_eq!(
                describe_temporary_mount(mounts, path.as_ref(), is_fargate),
                expected,
                "{path}"
            );
        }
    }
}
