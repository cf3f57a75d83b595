// A stall of the probing process, as on a busy host, neither hides a lost SYN nor invents one.
import { expect, test } from 'vitest'
import { execIn, ownNamespace } from '../../support/host/own-namespace.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** Removes all firewall rules after `awakeMs`, and blocks the process until the kernel has repeated a lost SYN. */
function probeWithStall(namespace: string, awakeMs: number): boolean[] {
  const script = `
    import { execSync } from 'node:child_process'
    import { probeTcp } from ${JSON.stringify(`${ROOT}/dist/src/host/probe/prober.js`)}
    const responses = probeTcp('127.0.0.1', { count: 1 })
    const stall = () => execSync('nft flush ruleset; sleep 1.2')
    if (${awakeMs} === 0) process.nextTick(stall)
    else setTimeout(() => setImmediate(stall), ${awakeMs})
    console.log(JSON.stringify(await responses))`
  return JSON.parse(execIn(namespace, process.execPath, '--input-type=module', '-e', script))
}

test('the response to a repeated SYN does not count', { tags: ['nft'] }, () => {
  const namespace = ownNamespace()
  execIn(namespace, 'nft', 'table ip loss { chain in { type filter hook input priority 0; tcp dport 9 drop; }; }')
  expect(probeWithStall(namespace, 400)).toEqual([false])
})

test('a response that is only read late counts', { tags: ['nft'] }, () => {
  expect(probeWithStall(ownNamespace(), 0)).toEqual([true])
})
