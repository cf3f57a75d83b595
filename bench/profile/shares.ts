// Sorts the samples of a profile of the whole machine by where the time went.

/** Fields of `perf script` that `profileShares` reads. */
export const PERF_FIELDS = 'pid,ip,sym,dso'

/** System calls that are listed separately. */
const CALLS = ['read', 'sendmmsg', 'recvmmsg', 'writev', 'poll']

const PARTS = {
  kernel: 'daemons: kernel, other',
  code: 'daemons: JavaScript and wasm',
  runtime: 'daemons: Node, koffi, libc',
  load: 'load generators and all other tasks',
  idle: 'idle',
}

const inCall = (name: string) => `daemons: kernel, in ${name}`

/** Returns the percent of samples for each part. A sample is a line with the pid, then its stack, innermost first. */
export function profileShares(perfScript: string, daemons: readonly number[]): Record<string, number> {
  const parts = perfScript
    .trim()
    .split(/\n\s*\n/)
    .map((sample) => partOf(sample, daemons))
  const percent = (name: string) => Math.round((100 * parts.filter((part) => part === name).length) / parts.length)
  return Object.fromEntries([...CALLS.map(inCall), ...Object.values(PARTS)].map((name) => [name, percent(name)]))
}

function partOf(sample: string, daemons: readonly number[]): string {
  const [pid, innermost = ''] = sample.split('\n')
  if (!daemons.includes(Number(pid))) return sample.includes(' do_idle ') ? PARTS.idle : PARTS.load
  // Compiled JavaScript has no file: perf names the map that a runtime may write.
  if (/perf-\d+\.map|Builtins_/.test(innermost)) return PARTS.code
  if (!innermost.includes('[kernel')) return PARTS.runtime
  const call = CALLS.find((name) => new RegExp(`(sys_p?|do_)${name} `).test(sample))
  return call === undefined ? PARTS.kernel : inCall(call)
}
