#!/usr/bin/env bash
# `npm run dist`: packs the build and its npm packages. With a Node runtime, which decides the platform, that makes a
# tarball and for glibc a .deb. Without one it makes a tarball that runs on the host's Node. Needs no privilege. The same
# commit and runtime give the same bytes.
set -euo pipefail
shopt -s inherit_errexit
umask 022
export LC_ALL=C

USAGE='usage: npm run dist -- [--out DIRECTORY] [--node PATH/bin/node]... [--without-node PLATFORM]...'
PLATFORMS=(amd64 arm64 amd64-musl arm64-musl)
HERE=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
PROJECT=$(realpath "$HERE/../../..")
# What the builds of nodejs.org and those for musl link, and debian/control depends on.
SYSTEM_LIBRARIES='^(ld-linux.*|lib(c|c\.musl-.*|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so'
OTHER_RUNTIME='unpack the latest LTS of Node for Linux from nodejs.org, and add: -- --node PATH/bin/node'

fail() { # message, remedy
  printf 'dist: %s; %s\n' "$1" "$2" >&2
  exit 1
}

flannelette() { node "$PROJECT/dist/src/launcher.cjs" "$@"; }

platform_of() { # runtime → Debian's name of the architecture, and -musl for that libc
  local headers libc=''
  headers=$(readelf --file-header --program-headers "$1" 2>/dev/null) || true
  [[ $headers != *ld-musl-* ]] || libc=-musl
  case $headers in
    *ELF32*) fail "$1 is a 32-bit program, and flannelette needs 64-bit pointers for its system calls" "$OTHER_RUNTIME" ;;
    *X86-64*) echo "amd64$libc" ;;
    *AArch64*) echo "arm64$libc" ;;
    *) fail "$1 is not a program for amd64 or arm64" "$OTHER_RUNTIME" ;;
  esac
}

add_runtime() { # runtime, directory
  local libraries license
  libraries=$(readelf --dynamic "$1" | sed -n 's/.*NEEDED.*\[\(.*\)\]/\1/p' | sed -E "/$SYSTEM_LIBRARIES/d" | xargs)
  [ -z "$libraries" ] || fail "$1 needs libraries that a host may lack: $libraries" "$OTHER_RUNTIME"
  install -m 755 "$1" "$2/node"
  for license in "${1%/bin/*}"/{LICENSE,share/doc/nodejs/copyright}; do
    [ -f "$license" ] || continue
    install -m 644 "$license" "$2/NODE-LICENSE"
    return
  done
  fail "the license of $1 is not in ${1%/bin/*}" "$OTHER_RUNTIME"
}

install_modules() { # architecture, directory
  mkdir "$2"
  cp "$PROJECT"/package{,-lock}.json "$2"
  npm ci --prefix "$2" --cpu "${1/amd64/x64}" --omit=dev --include=optional --ignore-scripts --no-bin-links \
    --prefer-offline --no-audit --no-fund --loglevel=error >/dev/null
  # npm skips an optional package that it cannot download.
  [ -d "$2/node_modules/@koromix/koffi-linux-${1/amd64/x64}" ] ||
    fail "npm did not install koffi for $1" 'check the connection to the npm registry'
  # raw-socket would need a compiler for the target. The daemon loads none of the other files.
  rm -rf "$2"/package-lock.json "$2"/node_modules/{.package-lock.json,raw-socket,nan,@types,koffi/doc}
  find "$2" -type f \( -name '*.ts' -o -name '*.map' \) -delete
  find "$2" -type d -empty -delete
}

add_modules() { # platform, directory
  local modules=$work/modules-${1%-musl} other_libc=musl
  [ -d "$modules" ] || install_modules "${1%-musl}" "$modules"
  cp -al "$modules/node_modules" "$2"
  # koffi has a build for each libc.
  [[ $1 != *-musl ]] || other_libc=linux
  rm -r "$2"/node_modules/@koromix/*/"$other_libc"_*
  compgen -G "$2/node_modules/@koromix/*/*/koffi.node" >/dev/null ||
    fail "koffi has no build for $1" 'use a version of koffi that has one'
}

# Lays out what all platforms share, relative to /usr or /usr/local.
lay_out() { # directory
  local lib=$1/lib/flannelette doc=$1/share/doc/flannelette
  mkdir -p "$lib" "$doc" "$1/share/man/man1"
  npm pack --ignore-scripts --loglevel=error --pack-destination "$work" >/dev/null
  tar -xf "$work/flannelette-$version.tgz" -C "$doc" --strip-components=1 --no-same-owner
  mv "$doc"/{dist,package.json} "$lib"
  cp LICENSE "$doc/copyright"
  install -D "$HERE/flannelette.sh" "$1/bin/flannelette"
  install "$HERE/service.sh" "$lib/service"
  install -D -m 644 -t "$1/lib/systemd/system" docs/deploy/flannelette.service
  # Small systems tell dpkg to leave out share/doc.
  cp -r docs/deploy/{k3s-board,flanneld.service.d} "$lib"
  flannelette man-pages "$1/share/man/man1" >/dev/null
  gzip -9n "$1"/share/man/man1/*
}

add_completion() { # shell, file
  mkdir -p "$(dirname "$2")"
  flannelette completion "$1" >"$2"
}

make_tree() { # directory, platform, runtime or nothing
  [ ! -e "$1" ] || fail "two packages are for $2" 'name each platform once'
  cp -al "$work/shared" "$1"
  [ -z "${3:-}" ] || add_runtime "$3" "$1/lib/flannelette"
  add_modules "$2" "$1/lib/flannelette"
  chmod -R u+w,go=rX "$1"
}

pack_tarball() { # tree, platform, folder in the output with its slash, or nothing
  local name=flannelette-$version-linux-$2 folder=${3:-}
  cp -al "$1" "$work/$name"
  install -D -m 644 "$work/completion.zsh" "$work/$name/share/zsh/site-functions/_flannelette"
  install "$HERE/install.sh" "$work/$name/install"
  install "$HERE/uninstall.sh" "$work/$name/lib/flannelette/uninstall"
  mkdir -p "$out/$folder"
  tar -czf "$out/$folder$name.tar.gz" -C "$work" --sort=name --hard-dereference --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner "$name"
  rm -r "${work:?}/$name"
  echo "$folder$name.tar.gz"
}

pack_deb() { # tree, architecture
  local name=flannelette_${version}_$2 root=$work/deb-$2 size_kib
  install -D -m 600 docs/deploy/flannelette.default "$root/etc/default/flannelette"
  cp -al "$1" "$root/usr"
  install -D -m 644 "$work/completion.zsh" "$root/usr/share/zsh/vendor-completions/_flannelette"
  size_kib=$(find "$root" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
  install -D -t "$root/DEBIAN" "$HERE"/debian/{postinst,prerm,postrm}
  # Debian sorts 1.0.0~rc.1 before 1.0.0.
  sed "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$2/; s/@SIZE@/$size_kib/" "$HERE/debian/control" >"$root/DEBIAN/control"
  echo /etc/default/flannelette >"$root/DEBIAN/conffiles"
  (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  find "$root" -exec touch --date="@$SOURCE_DATE_EPOCH" {} +
  # The dpkg of Debian 11 cannot unpack zstd, and xz is slow on a small board.
  dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$out/$name.deb" >/dev/null
  echo "$name.deb"
}

out=$PROJECT/dist/release
runtimes=()
without_node=()
while [ $# -gt 0 ]; do
  case $1:${2:+value} in
    --out:value) out=$(realpath -m "$2") ;;
    --node:value) runtimes+=("$(realpath -m "$2")") ;;
    --without-node:value)
      [[ " ${PLATFORMS[*]} " == *" $2 "* && $2 != *' '* ]] || fail "'$2' is not a platform" "use one of: ${PLATFORMS[*]}"
      without_node+=("$2")
      ;;
    *) fail "cannot use the argument '$1'" "$USAGE" ;;
  esac
  shift 2
done
if [ ${#runtimes[@]} = 0 ] && [ ${#without_node[@]} = 0 ]; then
  runtimes=("$(node -p process.execPath)")
  without_node=("${PLATFORMS[@]}")
fi
hash readelf dpkg-deb 2>/dev/null || fail 'readelf or dpkg-deb is missing' 'install the packages binutils and dpkg'

cd "$PROJECT"
version=$(flannelette --version)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out"

lay_out "$work/shared"
add_completion bash "$work/shared/share/bash-completion/completions/flannelette"
add_completion fish "$work/shared/share/fish/vendor_completions.d/flannelette.fish"
add_completion zsh "$work/completion.zsh"
files=()
for runtime in "${runtimes[@]}"; do
  platform=$(platform_of "$runtime")
  make_tree "$work/$platform" "$platform" "$runtime"
  files+=("$(pack_tarball "$work/$platform" "$platform")")
  [[ $platform == *-musl ]] || files+=("$(pack_deb "$work/$platform" "$platform")")
done
for platform in "${without_node[@]}"; do
  make_tree "$work/without-node-$platform" "$platform"
  files+=("$(pack_tarball "$work/without-node-$platform" "$platform" without-node/)")
done
(cd "$out" && sha256sum "${files[@]}" >SHA256SUMS)
du -h "${files[@]/#/$out/}" "$out/SHA256SUMS"
for runtime in "${runtimes[@]}"; do
  bash "$HERE/check-node.sh" "$runtime" "$(date -u +%F)"
done
