#!/usr/bin/env bash
# Unpacks Debian's cloud kernel into the test cache, for the guest of qemu-guest.ts. Nothing is installed.
set -euo pipefail

TARGET=/var/cache/flannelette-test/cloud-kernel
[ ! -d "$TARGET" ] || exit 0
printf "setup: unpacking Debian's cloud kernel into %s\n" "$TARGET" >&2
mkdir -p "${TARGET%/*}"
work=$(mktemp -d "$TARGET.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq update
package=$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
apt-get -qq -o APT::Sandbox::User=root download "$package"
dpkg-deb --extract ./*.deb root
# Debian 13 has the modules below /usr.
[ -d root/lib ] || ln -s usr/lib root/lib
depmod --basedir root "$(ls root/lib/modules)"
mv -T root "$TARGET"
