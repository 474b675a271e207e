#!/usr/bin/env bash
# Runs a script beside four hosts, n1 to n4, that ssh reaches. Each has a network, processes, a clock and a home of its own.
# It needs root and sshd, and changes nothing on this machine.
#
#   scripts/four-hosts.sh PROGRAM SCRIPT
#
# In SCRIPT, `quorumbench` runs PROGRAM, and `on n1 COMMAND` runs a command on a host.
set -euo pipefail
export LAB=/run/lab
# ssh takes the home from the password file, and `sudo` may have kept another.
HOME=$(getent passwd "$(id -u)" | cut -d: -f6)

# Set up in a new process namespace, so that everything ends with this command.
if [ "${1-}" != inside ]; then
    [ -x /usr/sbin/sshd ] || { echo "four-hosts.sh: /usr/sbin/sshd is missing. Install openssh-server." >&2; exit 1; }
    exec unshare --mount --net --uts --pid --fork --kill-child=KILL --mount-proc \
        "$(realpath "$0")" inside "$(realpath "$1")" "$2"
fi

mount --make-rprivate /
mount -t tmpfs tmpfs /run
mkdir -p $LAB/bin /run/sshd
cp "$2" $LAB/bin/quorumbench
cd $LAB
mount -t tmpfs tmpfs "$HOME"
mkdir -m 700 "$HOME/.ssh"
ssh-keygen -q -t ed25519 -N '' -f "$HOME/.ssh/id_ed25519"
cp "$HOME/.ssh/id_ed25519.pub" users
ssh-keygen -q -t ed25519 -N '' -f host_key

cat >bin/host <<'HOST'
#!/usr/bin/env bash
# Sets up a host, and serves ssh on it.
set -euo pipefail
hostname "n$1"
mount -t tmpfs tmpfs "$HOME"
mount -t tmpfs tmpfs /var/tmp
until ip link set eth0 up 2>/dev/null; do sleep 0.01; done
ip link set lo up
ip addr add "10.77.0.$1/24" dev eth0
exec /usr/sbin/sshd -D -e -f /dev/null -h $LAB/host_key -o UsePAM=no -o StrictModes=no -o PidFile=none \
    -o PermitRootLogin=yes -o AuthorizedKeysFile=$LAB/users 2>"$LAB/n$1.log"
HOST
cat >bin/on <<'ON'
#!/usr/bin/env bash
# Runs a command on a host.
host=$(cat "$LAB/$1.pid")
shift
exec nsenter --target "$host" --mount --net --uts --pid "$@"
ON
chmod +x bin/host bin/on
export PATH=$LAB/bin:$PATH

ip link set lo up
ip link add lab type bridge
ip addr add 10.77.0.100/24 dev lab
ip link set lab up
for n in 1 2 3 4; do
    # The clocks are days apart, as those of hosts that were not started together.
    unshare --mount --net --uts --pid --fork --kill-child=KILL --mount-proc --time --monotonic $((n * 86400)) host $n &
    until host=$(tr -d " " </proc/$!/task/$!/children) && [ -n "$host" ]; do sleep 0.01; done
    echo "$host" >n$n.pid
    ip link add "n$n" type veth peer name eth0 netns "$host"
    ip link set "n$n" master lab up
    echo "10.77.0.$n n$n" >>hosts
    printf 'Host n%s\n  HostName 10.77.0.%s\n  User root\n' $n $n >>"$HOME/.ssh/config"
done
for n in 1 2 3 4; do
    until ssh-keyscan -t ed25519 "10.77.0.$n" 2>/dev/null | grep . >>"$HOME/.ssh/known_hosts"; do sleep 0.05; done
done
bash -c "$3"
