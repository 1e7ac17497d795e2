//! What the mounts of this process show about who else can see a folder.

use std::fs;
use std::path::Path;

/// The text of `/proc/self/mountinfo`.
pub(super) struct Mounts(String);

struct Mount<'a> {
    /// The folder of the file system that is mounted.
    source: &'a str,
    /// Where it is mounted.
    point: &'a str,
    file_system: &'a str,
}

impl Mounts {
    /// Empty without `/proc`.
    pub(super) fn read() -> Self {
        Self(String::from_utf8_lossy(&fs::read("/proc/self/mountinfo").unwrap_or_default()).into_owned())
    }

    /// Whether systemd has mounted a folder of this service on `/tmp`.
    pub(super) fn have_private_tmp(&self) -> bool {
        self.of(Path::new("/tmp")).is_some_and(|tmp| tmp.point == "/tmp" && tmp.source.contains("/systemd-private-"))
    }

    /// Whether this is a container, and no other container can see the folder. A file system in memory can be a volume
    /// of a pod, but hardly on `/tmp`.
    pub(super) fn hide_in_container(&self, folder: &Path) -> bool {
        let is_own = |mount: Mount<'_>| mount.point == "/" || (mount.point, mount.file_system) == ("/tmp", "tmpfs");
        self.are_of_a_container() && self.of(folder).is_some_and(is_own)
    }

    pub(super) fn are_of_a_container(&self) -> bool {
        self.of(Path::new("/")).is_some_and(|root| root.is_of_a_container())
    }

    /// The mount that holds a path without symbolic links. The last mount on a point hides the earlier ones.
    fn of(&self, path: &Path) -> Option<Mount<'_>> {
        let escaped = path.to_string_lossy().replace('\\', "\\134").replace(' ', "\\040");
        let above =
            self.0.lines().filter_map(Mount::parse).filter(|mount| Path::new(&escaped).starts_with(mount.point));
        above.max_by_key(|mount| mount.point.len())
    }
}

impl<'a> Mount<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.split(' ');
        let (source, point) = (fields.nth(3)?, fields.next()?);
        Some(Self { source, point, file_system: fields.skip_while(|field| *field != "-").nth(1)? })
    }

    /// The root of a machine is a whole file system on a disk, or a subvolume of Btrfs. `/.dockerenv` proves nothing:
    /// virtual machines that were made from an image have it too.
    /// A container that is stored on ZFS, or runs in a virtual machine of its own, is not recognised.
    fn is_of_a_container(&self) -> bool {
        match self.file_system {
            "btrfs" => self.source.contains("/subvolumes/"),
            other => other.contains("overlay") || self.source != "/",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_private_tmp_of_a_service_is_recognised() {
        let shared = "40 29 0:35 / /tmp rw,nosuid shared:20 - tmpfs tmpfs rw\n";
        let private = "512 40 0:35 /systemd-private-0a1b-web.service-Xy12/tmp /tmp rw - tmpfs tmpfs rw\n";
        let has_private_tmp = |lines: &[&str]| Mounts(lines.concat()).have_private_tmp();
        assert!(has_private_tmp(&[shared, private]));
        assert!(!has_private_tmp(&[private, shared]) && !has_private_tmp(&[]));
    }

    #[test]
    fn only_a_container_hides_a_folder_and_only_outside_of_its_volumes() {
        let others = "7 1 8:1 /volumes/a /my\\040locks rw - ext4 /dev/sda1 rw\n\
                      8 1 0:8 / /tmp rw - tmpfs tmpfs rw\n\
                      9 1 0:9 / /memory rw - tmpfs tmpfs rw";
        for (root, is_container) in [
            ("/ / rw - overlay overlay", true),
            ("/ / rw - fuse.fuse-overlayfs fuse-overlayfs", true),
            ("/var/lib/docker/vfs/dir/0a1b / rw - ext4 /dev/sda1", true),
            ("/@/var/lib/docker/btrfs/subvolumes/0a1b / rw - btrfs /dev/sda1", true),
            ("/@ / rw shared:1 - btrfs /dev/sda1", false),
            ("/ / rw shared:1 - ext4 /dev/sda1", false),
        ] {
            let mounts = Mounts(format!("{others}\n1 0 8:1 {root} rw\n"));
            let hidden =
                ["/my", "/memory2", "/tmp/a", "/my locks/a", "/memory"].map(|it| mounts.hide_in_container(it.as_ref()));
            assert_eq!(hidden, [is_container, is_container, is_container, false, false], "{root}");
        }
    }
}
