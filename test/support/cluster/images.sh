#!/usr/bin/env bash
# Builds the images of the test cluster as archives in the cache, without an image registry. setup.sh runs it, because the
# tests have no network.
#
#   images.sh         builds the images that are missing
#   images.sh quick   puts dist/ on top of the last image: seconds in place of minutes, until the next plain run
#   images.sh path    prints the archive for today's sources
#
# flannelette's images come from their Dockerfiles. Only the base images are stand-ins: Debian from mmdebstrap, and the same
# with this machine's Node.js. `npm run dist` accepts only a Node.js without shared libraries, such as that of nodejs.org.
set -euo pipefail
shopt -s inherit_errexit

CACHE=/var/cache/flannelette-test
IMAGES=$CACHE/images
KEPT_ARCHIVES=4
SELF=$(realpath "${BASH_SOURCE[0]}")
cd "${SELF%/*}/../../.."

RELEASE=$(grep -oP "OLDEST_PEER.*commit: '\K[0-9a-f]{8}" test/support/compat/releases.ts)
NODE_IMAGE=localhost/node:$(node -p process.versions.node)
# The kubelet expands the manifests' flannelette:VERSION to this name.
IMAGE=docker.io/library/flannelette:$(node -p 'require("./package.json").version')
# The pages of docs/ are left out: the image does not contain them.
FINGERPRINT=$(find src dataplane package.json package-lock.json tsconfig.json .dockerignore \
  docs/deploy/Dockerfile -type f ! -name '*.generated.ts' ! -name '*.md' -print0 |
  LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c 1-16)
ARCHIVE=$IMAGES/flannelette-$FINGERPRINT.tar
QUICK_ARCHIVE=$IMAGES/flannelette-$FINGERPRINT-quick.tar

report() { printf 'setup: %s\n' "$*" >&2; }
buildah() { BUILDAH_ISOLATION=chroot command buildah --root "$IMAGES/store" --runroot /run/buildah --storage-driver overlay "$@"; }
has_image() { buildah inspect --type image "$1" >/dev/null 2>&1; }

commit() { # container, image, options of buildah config…
  buildah config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "${@:3}" "$1"
  buildah commit --quiet --rm "$1" "$2" >/dev/null
}

save() { # image, archive, name in the archive
  # The archive gets its name last, so that an interrupted build does not count.
  rm -f "$2.part"
  buildah push --quiet "$1" "docker-archive:$2.part:$3"
  mv "$2.part" "$2"
}

build_tools() { # BusyBox, as the sandbox of every pod and as the workload
  local container root applet
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  mkdir "$root"/{bin,etc,tmp}
  # shellcheck disable=SC2046 — the list is split on purpose, and is empty for a static BusyBox
  cp -L --parents /bin/busybox $(ldd /bin/busybox 2>/dev/null | grep -o '/[^ ]*') "$root"
  for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/bin/$applet"; done
  commit "$container" localhost/tools:1 --cmd 'sleep 2147483647'
  save localhost/tools:1 "$IMAGES/tools.tar" localhost/tools:1
}

need_debian() { # version, suite; as debian:VERSION-slim, it has no manuals, translations or package caches
  local container
  ! has_image "localhost/debian:$1" || return 0
  report "building a stand-in for the image debian:$1-slim"
  # A hook in place of --dpkgopt, which starts Python for each package.
  # shellcheck disable=SC2016 — mmdebstrap gives the hook its argument
  mmdebstrap --quiet --variant=minbase \
    --aptopt='Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache ""; DPkg::Post-Invoke {"rm -f /var/cache/apt/archives/*.deb";};' \
    --customize-hook='for folder in doc info locale man; do
      echo "path-exclude=/usr/share/$folder/*" >>"$1/etc/dpkg/dpkg.cfg.d/slim"; rm -rf "$1/usr/share/$folder"/*; done' \
    "$2" "$IMAGES/debian.tar"
  container=$(buildah from scratch)
  buildah add --quiet "$container" "$IMAGES/debian.tar" /
  rm "$IMAGES/debian.tar"
  commit "$container" "localhost/debian:$1"
}

need_node() {
  local container root node license
  need_debian 12 bookworm
  ! has_image "$NODE_IMAGE" || return 0
  report "building a stand-in for the image node, with Node ${NODE_IMAGE##*:}"
  container=$(buildah from localhost/debian:12)
  root=$(buildah mount "$container")
  node=$(node -p process.execPath)
  install "$node" "$root/usr/local/bin/node"
  for license in "${node%/bin/*}"/{share/doc/nodejs/copyright,LICENSE}; do
    [ ! -f "$license" ] || cp "$license" "$root/usr/local/LICENSE"
  done
  cp -a "$(dirname "$(realpath "$(command -v npm)")")/.." "$root/usr/local/lib/npm"
  ln -s ../lib/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
  # npm must reach the same registry as on the machine. No layer of this image becomes part of the result.
  cp "${NODE_EXTRA_CA_CERTS:-/etc/ssl/certs/ca-certificates.crt}" "$root/etc/authorities.crt"
  buildah run "$container" sh -c 'apt-get -qq update && apt-get -qq install --no-install-recommends binutils' >/dev/null
  commit "$container" "$NODE_IMAGE" --env NODE_EXTRA_CA_CERTS=/etc/authorities.crt \
    --env "npm_config_registry=$(npm config get registry)"
}

from_dockerfile() { # clone, version of Debian, options of buildah build…
  buildah build --pull-never --build-arg "BUILD_IMAGE=$NODE_IMAGE" --build-arg "BASE_IMAGE=localhost/debian:$2" \
    --file "$1/docs/deploy/Dockerfile" "${@:3}" "$1" >"$IMAGES/build.log" 2>&1 || {
    tail -n 30 "$IMAGES/build.log" >&2
    return 1
  }
}

build_release() {
  need_node
  need_debian 13 trixie
  report "building the image of the release $RELEASE"
  from_dockerfile "$CACHE/releases/$RELEASE" 13 --tag localhost/release
  save localhost/release "$IMAGES/$RELEASE.tar" "docker.io/library/flannelette:$RELEASE"
  buildah rmi localhost/release >/dev/null
}

build_current() {
  need_node
  need_debian 13 trixie
  report 'building the image of flannelette'
  # The tag keeps the layer with the npm packages when the untagged layers are removed.
  from_dockerfile . 13 --layers --target modules --tag localhost/modules
  from_dockerfile . 13 --layers --tag localhost/flannelette
  save localhost/flannelette "$ARCHIVE" "$IMAGE"
}

build_quick() {
  local container root
  container=$(buildah from --pull-never localhost/flannelette)
  root=$(buildah mount "$container")
  rm "$root"/opt/flannelette/lib/flannelette/dist/src/main*.js
  cp -r --parents dist/{dataplane,web} dist/src/{*.cjs,main*.js} "$root/opt/flannelette/lib/flannelette"
  install src/build/package/image-launcher.sh "$root/usr/local/bin/flannelette"
  commit "$container" localhost/quick
  save localhost/quick "$QUICK_ARCHIVE" "$IMAGE"
  echo "$QUICK_ARCHIVE"
}

remove_old() {
  # node-init.sh makes these folders.
  rm -rf "$IMAGES"/unpacked-*
  buildah rm --all >/dev/null
  buildah rmi --prune >/dev/null
  # shellcheck disable=SC2012 — this script chooses the names
  ls -t "$IMAGES"/flannelette-*.tar | tail -n +$((KEPT_ARCHIVES + 1)) | xargs -r rm
}

if [ "${1:-}" = path ]; then
  if [ -e "$ARCHIVE" ] || [ ! -e "$QUICK_ARCHIVE" ]; then echo "$ARCHIVE"; else echo "$QUICK_ARCHIVE"; fi
  exit
fi
mkdir -p "$IMAGES"
if [ -z "${IMAGES_LOCKED:-}" ]; then
  # One build at a time. buildah's mounts end with the mount namespace.
  IMAGES_LOCKED=1 exec flock "$IMAGES" unshare --mount bash "$SELF" "$@"
fi
mkdir -p /run/buildah
mount -t tmpfs tmpfs /run/buildah
case ${1:-} in
  quick) build_quick ;;
  '')
    [ -e "$IMAGES/tools.tar" ] || build_tools
    [ -e "$IMAGES/$RELEASE.tar" ] || [ ! -d "$CACHE/releases/$RELEASE" ] || build_release
    if [ -e "$ARCHIVE" ]; then touch "$ARCHIVE"; else build_current; fi
    ;;
  *)
    report "unknown argument '$1'; use: images.sh [quick | path]"
    exit 2
    ;;
esac
remove_old
