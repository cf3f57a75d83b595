#!/usr/bin/env bash
# Runs a dist.sh on a machine whose Node cannot be bundled. The tests' hosts have no Node, so the packages are built around
# a placeholder, which the Node of conda-forge and its libraries then replace.
# Arguments: prefix of that Node, dist.sh, directory of the output, further flags.
set -euo pipefail
conda=$1 dist=$2 out=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
umask 022

install -D /bin/true placeholder/bin/node
# The bill of materials takes the version from this URL.
echo "/download/release/$("$conda/bin/node" --version)/" >>placeholder/bin/node
touch placeholder/LICENSE
bash "$dist" --out packed --node placeholder/bin/node "${@:4}"

# The `install` of a tarball copies by the order of names, and this folder must come before the link to it.
install -D "$conda/bin/node" conda/bin/node
ldd "$conda/bin/node" | grep -o "$conda/[^ ]*" | xargs install -D -t conda/lib
mkdir tar
tar -xzf packed/*.tar.gz -C tar
dpkg-deb --raw-extract packed/*.deb deb
for prefix in deb/usr tar/*; do
  cp -al conda "$prefix/lib/flannelette"
  ln -sf conda/bin/node "$prefix/lib/flannelette/node"
done
sed -i '\|lib/flannelette/node$|d' deb/DEBIAN/md5sums
dpkg-deb --root-owner-group -Zgzip -z1 --build deb packed/*.deb
tar -c -I 'gzip -1' -f packed/*.tar.gz -C tar "$(ls tar)"

mv packed/SHA256SUMS .
mkdir -p "$out"
cp -r packed/. "$out"
cd "$out"
awk '{ print $2 }' "$work/SHA256SUMS" | xargs sha256sum >SHA256SUMS
