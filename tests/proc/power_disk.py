"""A real file system whose power can be cut: an ext4 image on a loop device. A script first calls
enter_private_namespace(), and then uses any number of disks:

    with PowerDisk() as disk:
        ...              # start processes that write below disk.path
        disk.cut()       # everything that was not synced is lost, and all further I/O fails
        ...              # kill those processes
        disk.restart()

ext4 commits its whole journal when any file is synced, so a cut seldom loses the creation or removal of a name."""
import contextlib
import fcntl
import os
import shutil
import struct
import subprocess
import sys

from fixture import make_directory, wait_until

EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2
LOOP_MAJOR = 7


def run(*command):
    subprocess.run(command, check=True, capture_output=True)


def skip(reason):
    print(reason)
    sys.exit(77)


def enter_mount_namespace():
    """Runs the script again in a mount namespace of its own, which takes its mounts and loop devices with it when it
    ends. Returns false if that is impossible."""
    if "RINGLET_TEST_HAS_MOUNT_NAMESPACE" in os.environ:
        return True
    if os.geteuid() != 0 or subprocess.run("unshare -m mount -t tmpfs none /tmp", shell=True, capture_output=True).returncode:
        return False

    os.environ["RINGLET_TEST_HAS_MOUNT_NAMESPACE"] = "1"
    os.execvp("unshare", ["unshare", "-m", sys.executable, "-B", *sys.argv])


def can_cut_power():
    """Enters a mount namespace, and returns whether this machine can provide a PowerDisk."""
    if enter_mount_namespace():
        with contextlib.suppress(OSError, subprocess.CalledProcessError), PowerDisk(size_mib=16) as disk:
            disk.cut()
            return True
    return False


def enter_private_namespace():
    if not can_cut_power():
        skip("needs root, mount namespaces, loop devices, mkfs.ext4 and ext4")


class PowerDisk:
    """An empty file system that is mounted at `path`, which is by default a new directory."""

    def __init__(self, size_mib=1024, path=None):
        self.directory = make_directory()
        self.image = self.directory + "/image"
        self.path = path or self.directory + "/disk"
        try:
            os.makedirs(self.path, exist_ok=True)
            with open(self.image, "wb") as image:
                image.truncate(size_mib << 20)
            run("mkfs.ext4", "-q", "-b", "4096", self.image)
            self.mount()
        except BaseException:
            shutil.rmtree(self.directory)
            raise

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()

    def mount(self):
        # Only explicit syncs commit the journal, so that a slow test does not hide a missing one.
        run("mount", "-o", "loop,commit=600", self.image, self.path)

    def sync(self):
        """Makes everything durable."""
        run("sync", "-f", self.path)

    def cut(self):
        """Shuts the file system down without writing anything. Any process may call this."""
        fd = os.open(self.path, os.O_RDONLY)
        try:
            if os.major(os.fstat(fd).st_dev) != LOOP_MAJOR or not os.path.ismount(self.path):
                raise OSError(f"{self.path} is not a mounted loop device")
            fcntl.ioctl(fd, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(fd)

    def restart(self):
        """Mounts the file system again, as soon as no process has a file of it open."""
        wait_until("the disk is unused", lambda: subprocess.run(["umount", self.path], capture_output=True).returncode == 0)
        self.mount()

    def close(self):
        subprocess.run(["umount", "--lazy", self.path], capture_output=True)
        shutil.rmtree(self.directory)
