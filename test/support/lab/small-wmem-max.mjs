// Preloaded into each thread of a daemon: limits SO_SNDBUF as `net.core.wmem_max` does, which a namespace cannot set for itself.
// The query of this module's URL has the limit (`bytes`) and the root of the daemon's build (`build`).
const SOL_SOCKET = 1
const SO_SNDBUF = 7

const query = new URL(import.meta.url).searchParams
const { default: koffi } = await import(`${query.get('build')}/node_modules/koffi/index.js`)
const { load } = koffi

function withLimit(setsockopt) {
  return (fd, level, name, value, length) => {
    if (level !== SOL_SOCKET || name !== SO_SNDBUF) return setsockopt(fd, level, name, value, length)
    const [wanted] = new Int32Array(value.buffer, value.byteOffset, 1)
    return setsockopt(fd, level, name, Int32Array.of(Math.min(wanted, Number(query.get('bytes')))), length)
  }
}

koffi.load = (path) => {
  const library = load(path)
  return {
    func(prototype, ...rest) {
      const call = library.func(prototype, ...rest)
      return prototype.includes('setsockopt') ? withLimit(call) : call
    },
  }
}
