#!/usr/bin/env bash
# Unpacks Debian's kernel and a static BusyBox into the test cache, for guest.ts. Nothing is installed. The smaller cloud kernel
# lacks 9p, with which a guest reads the machine's files.
#
#   unpack-kernel.sh [--with-cards]   the option makes a second, larger tree that has the drivers of network cards
set -euo pipefail

TARGET=/var/cache/flannelette-test/guest-kernel
# The largest drivers for hardware that the guest does not have.
unused=(sound drivers/{gpu,media,scsi,infiniband})
if [ "${1:-}" = --with-cards ]; then TARGET+=-with-cards; else unused+=(drivers/net/{ethernet,wireless}); fi
[ ! -d "$TARGET" ] || exit 0
printf "setup: unpacking Debian's kernel into %s\n" "$TARGET" >&2
mkdir -p "${TARGET%/*}"
work=$(mktemp -d "$TARGET.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq update
package=$(LC_ALL=C apt-cache depends linux-image-amd64 | sed -n 's/^ *Depends: \(linux-image-.*\)/\1/p')
apt-get -qq -o APT::Sandbox::User=root download "$package" busybox-static
for archive in ./*.deb; do dpkg-deb --extract "$archive" root; done
# Debian 13 has the modules below /usr.
[ -d root/lib ] || ln -s usr/lib root/lib
release=$(ls root/lib/modules)
for folder in "${unused[@]}"; do rm -rf "root/lib/modules/$release/kernel/$folder"; done
depmod --basedir root "$release"

# An emulated processor needs seconds to decompress the kernel, and QEMU also boots the plain ELF file. The offsets are those of
# setup_sects, payload_offset and payload_length in the x86 boot protocol. The payload's last four bytes are its full size.
image=root/boot/vmlinuz-$release
header_field() { od --address-radix=n --skip-bytes="$1" --read-bytes="$2" --format="u$2" "$image"; }
start=$((($(header_field 0x1f1 1) + 1) * 512 + $(header_field 0x248 4)))
length=$(($(header_field 0x24c 4) - 4))
dd if="$image" of=payload bs=1M iflag=skip_bytes,count_bytes skip="$start" count="$length" status=none
# Debian's zstd also reads xz.
zstd --quiet --decompress payload -o root/vmlinux
mv -T root "$TARGET"
