// Preloaded into each thread of a daemon: imitates a CPU that wakes slowly, by a spin after each poll(2) that has slept.
// biome-ignore lint/style/noRestrictedImports: it wraps a call of the dataplane, and declares none itself
import koffi from 'koffi'

const WAKE_UP_MS = 0.1

type Poll = (fds: number, count: number, timeoutMs: number) => number

function withSlowWakeUp(poll: Poll): Poll {
  return (fds, count, timeoutMs) => {
    const readyAtOnce = poll(fds, count, 0)
    if (readyAtOnce !== 0 || timeoutMs === 0) return readyAtOnce
    const ready = poll(fds, count, timeoutMs)
    const awakeMs = performance.now() + WAKE_UP_MS
    while (performance.now() < awakeMs);
    return ready
  }
}

const { load } = koffi

function loadWithSlowWakeUps(path: string): { func(prototype: string): unknown } {
  const library = load(path)
  return {
    func(prototype) {
      const call = library.func(prototype)
      return prototype.startsWith('int poll(') ? withSlowWakeUp(call) : call
    },
  }
}

Object.assign(koffi, { load: loadWithSlowWakeUps })
