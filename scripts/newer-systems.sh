#!/usr/bin/env bash
# Unpacks etcd and ZooKeeper of a newer Debian release. It installs nothing, and leaves apt's sources and lists as they are.
#
#   scripts/newer-systems.sh SUITE FOLDER     with a suite such as trixie or sid
#
# FOLDER gets usr/bin/etcd, usr/bin/etcdctl and zookeeper.jar. The script needs a Debian whose debian-archive-keyring is up to
# date, and python3. The jar needs the installed package zookeeper for its libraries.
set -euo pipefail

fail() {
    echo "newer-systems: $*" >&2
    exit 1
}

[ $# = 2 ] || { echo "usage: $0 SUITE FOLDER" >&2; exit 2; }
suite=$1
mkdir -p "$2"
folder=$(realpath "$2")

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n 1p)
[ -n "$mirror" ] || fail "apt knows no mirror of Debian; run this on Debian, after apt-get update"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
mkdir -p lists/partial META-INF
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
: >status

# Runs apt on the suite alone, as if no package were installed.
apt_of_suite() {
    apt-get -qq -o "Dir::Etc::SourceList=$scratch/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::Cache=$scratch" \
        -o "Dir::State::Lists=$scratch/lists" -o "Dir::State::Status=$scratch/status" -o Acquire::Languages=none \
        -o "APT::Sandbox::User=$(id -un)" "$@"
}

apt_of_suite update --error-on=any || fail "cannot read the packages of $suite; check its name, and upgrade debian-archive-keyring"
apt_of_suite download etcd-server etcd-client libzookeeper-java || fail "cannot download the packages of $suite"
for package in ./*.deb; do
    dpkg-deb --extract "$package" "$folder"
    dpkg-deb --show "$package"
done
"$folder/usr/bin/etcd" --version >/dev/null || fail "the etcd of $suite does not run on this machine"

# ZooKeeper's own jar names the installed zookeeper-jute.jar, so a jar without classes puts the suite's before it.
echo 'Class-Path: usr/share/java/zookeeper-jute.jar' >META-INF/MANIFEST.MF
echo '  usr/share/java/zookeeper.jar' >>META-INF/MANIFEST.MF
python3 -m zipfile --create "$folder/zookeeper.jar" META-INF
