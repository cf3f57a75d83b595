#!/usr/bin/env bash
# `npm run dist`: packs the build, its npm packages and a Node runtime into a tarball and a .deb. The runtime decides the
# architecture. Needs no privilege. The same commit and runtime give the same bytes.
set -euo pipefail
shopt -s inherit_errexit
umask 022
export LC_ALL=C

USAGE='usage: npm run dist -- [--out DIRECTORY] [--node PATH/bin/node]...'
HERE=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
PROJECT=$(realpath "$HERE/../../..")
# What the builds of nodejs.org link, and debian/control depends on.
SYSTEM_LIBRARIES='^(ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so'
OTHER_RUNTIME='unpack Node 22 for Linux from nodejs.org, and add: -- --node PATH/bin/node'

fail() { # message, remedy
  printf 'dist: %s; %s\n' "$1" "$2" >&2
  exit 1
}

flannelette() { node "$PROJECT/dist/src/launcher.cjs" "$@"; }

architecture_of() { # runtime → Debian's name
  case $(readelf --file-header "$1" 2>/dev/null) in
    *X86-64*) echo amd64 ;;
    *AArch64*) echo arm64 ;;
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

add_modules() { # architecture, directory
  cp "$PROJECT/package-lock.json" "$2"
  npm ci --prefix "$2" --cpu "${1/amd64/x64}" --omit=dev --include=optional --ignore-scripts --no-bin-links \
    --prefer-offline --no-audit --no-fund --loglevel=error >/dev/null
  # npm skips an optional package that it cannot download.
  [ -d "$2/node_modules/@koromix/koffi-linux-${1/amd64/x64}" ] ||
    fail "npm did not install koffi for $1" 'check the connection to the npm registry'
  # raw-socket would need a compiler for the target. The daemon loads none of the other files.
  rm -rf "$2"/package-lock.json "$2"/node_modules/{.package-lock.json,raw-socket,nan,@types,koffi/doc,@koromix/*/musl_*}
  find "$2" -type f \( -name '*.ts' -o -name '*.map' \) -delete
  find "$2" -type d -empty -delete
}

# Lays out what all architectures share, relative to /usr or /usr/local.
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
  flannelette man-pages "$1/share/man/man1" >/dev/null
  gzip -9n "$1"/share/man/man1/*
}

add_completion() { # shell, file
  mkdir -p "$(dirname "$2")"
  flannelette completion "$1" >"$2"
}

pack_tarball() { # tree, architecture
  local name=flannelette-$version-linux-$2
  cp -al "$1" "$work/$name"
  add_completion zsh "$work/$name/share/zsh/site-functions/_flannelette"
  install "$HERE/install.sh" "$work/$name/install"
  install "$HERE/uninstall.sh" "$work/$name/lib/flannelette/uninstall"
  tar -czf "$out/$name.tar.gz" -C "$work" --sort=name --hard-dereference --mtime="@$SOURCE_DATE_EPOCH" \
    --owner=0 --group=0 --numeric-owner "$name"
  echo "$name.tar.gz"
}

pack_deb() { # tree, architecture
  local name=flannelette_${version}_$2 root=$work/deb-$2 size_kib
  install -D -m 600 docs/deploy/flannelette.default "$root/etc/default/flannelette"
  cp -al "$1" "$root/usr"
  add_completion zsh "$root/usr/share/zsh/vendor-completions/_flannelette"
  size_kib=$(find "$root" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
  install -D -t "$root/DEBIAN" "$HERE"/debian/{postinst,prerm,postrm}
  # Debian sorts 1.0.0~rc.1 before 1.0.0.
  sed "s/@VERSION@/${version/-/\~}/; s/@ARCHITECTURE@/$2/; s/@SIZE@/$size_kib/" "$HERE/debian/control" >"$root/DEBIAN/control"
  echo /etc/default/flannelette >"$root/DEBIAN/conffiles"
  (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  find "$root" -exec touch --date="@$SOURCE_DATE_EPOCH" {} +
  dpkg-deb --root-owner-group -Zzstd -z9 --build "$root" "$out/$name.deb" >/dev/null
  echo "$name.deb"
}

out=$PROJECT/dist/release
runtimes=()
while [ $# -gt 0 ]; do
  case $1:${2:+value} in
    --out:value) out=$(realpath -m "$2") ;;
    --node:value) runtimes+=("$(realpath -m "$2")") ;;
    *) fail "cannot use the argument '$1'" "$USAGE" ;;
  esac
  shift 2
done
[ ${#runtimes[@]} -gt 0 ] || runtimes=("$(node -p process.execPath)")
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
files=()
for runtime in "${runtimes[@]}"; do
  architecture=$(architecture_of "$runtime")
  tree=$work/$architecture
  [ ! -e "$tree" ] || fail "two runtimes are for $architecture" 'give one --node for each architecture'
  cp -a "$work/shared" "$tree"
  add_runtime "$runtime" "$tree/lib/flannelette"
  add_modules "$architecture" "$tree/lib/flannelette"
  chmod -R u+w,go=rX "$tree"
  files+=("$(pack_tarball "$tree" "$architecture")")
  files+=("$(pack_deb "$tree" "$architecture")")
done
(cd "$out" && sha256sum "${files[@]}" >SHA256SUMS)
du -h "${files[@]/#/$out/}" "$out/SHA256SUMS"
