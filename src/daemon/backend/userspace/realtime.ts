// Whether a process has the permission for a real-time policy (sched(7), "Privileges and resource limits").

/** capabilities(7), linux/capability.h. */
const CAP_SYS_NICE = 23n

/** @param read returns a file of the process's directory in /proc, empty if it is missing */
export function mayUseRealtime(read: (name: string) => string): boolean {
  if (/^Max realtime priority\s+(unlimited|[1-9])/m.test(read('limits'))) return true
  const effective = /^CapEff:\s+([0-9a-f]+)/m.exec(read('status'))?.[1] ?? '0'
  // The capability counts only in the initial user namespace, which maps all IDs to themselves.
  const isInitial = /^\s*(0\s+0\s+4294967295\s*)?$/.test(read('uid_map'))
  return isInitial && ((BigInt(`0x${effective}`) >> CAP_SYS_NICE) & 1n) === 1n
}
