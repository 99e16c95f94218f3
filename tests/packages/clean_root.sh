# Sourced after common.sh by tests that need a minimal Debian. They run as root in their own mount namespace.
[ "$(id -u)" = 0 ] || skip "a clean root needs root"
for tool in mmdebstrap dh; do command -v $tool >/dev/null || skip "no $tool: apt-get install mmdebstrap debhelper"; done
root=$work/root
export RINGLET_IMAGE_BASE=$cache/debian-12.tar # `make image` uses the same base
system='' # the id of the process that boot started

# unpack TAR: unpacks TAR into $root. `inside COMMAND…` then runs a command there, with the host's network.
unpack() {
    mkdir "$root" && tar -xf "$1" -C "$root" || fail "unpack $1"
    mount -t proc proc "$root/proc" && mount --rbind /dev "$root/dev" || fail "mount"
    cp -L /etc/resolv.conf "$root/etc/resolv.conf"
}
inside() { env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive chroot "$root" "$@"; }

# start_system: boots systemd in $root. `booted COMMAND…` then runs a command there, and stop_system shuts it down.
start_system() {
    groups=/sys/fs/cgroup
    [ -e $groups/cgroup.procs ] || groups=$groups/systemd # cgroup v1
    mkdir $groups/ringlet-test.$$ 2>/dev/null ||
        skip "the earlier checks passed, but systemd requires cgroups, which cannot be created here"
    umount -l "$root/dev" "$root/proc"
    "$source/tests/packages/boot" "$root" >"$work/boot.log" 2>&1 &
    system=$!
    for _ in $(seq 1200); do
        kill -0 $system 2>/dev/null || { cat "$work/boot.log"; fail "systemd does not start"; }
        first=$(pgrep -P $system)
        [ "$first" ] && [ "$(readlink "/proc/$first/exe")" = /usr/lib/systemd/systemd ] && booted systemctl is-system-running >/dev/null 2>&1 && return
        sleep 0.1
    done
    fail "systemd is not up after two minutes"
}
booted() {
    nsenter --target "$first" --all --root --wd env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}
stop_system() {
    [ "$system" ] || return
    kill -9 $system
    wait $system 2>/dev/null
    for _ in $(seq 100); do # the processes inside take a moment to exit
        find /sys/fs/cgroup/ringlet-test.$$ /sys/fs/cgroup/*/ringlet-test.$$ -depth -type d -exec rmdir {} + 2>/dev/null
        ls -d /sys/fs/cgroup/ringlet-test.$$ /sys/fs/cgroup/*/ringlet-test.$$ 2>/dev/null | grep -q . || break
        sleep 0.05
    done
    system=''
}
trap 'stop_system; umount -l "$root/dev" "$root/proc" 2>/dev/null; rm -rf --one-file-system "$work"' EXIT
