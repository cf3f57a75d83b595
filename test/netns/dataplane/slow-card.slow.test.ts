// A daemon whose card is slower than its traffic, with the qdisc as the referee. No assertion depends on the machine's speed.
// @module-tag daemon
import { execFileSync, spawn } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { pingedNode, replace } from '../../support/scenarios/takeover.ts'

/** What the kernel's VXLAN leaves in a FIFO of 1,000 packets. */
const KERNEL_QUEUE_BYTES = 1000 * 1514
/** Sends 28 Mbit/s, for two minutes at most. */
const FLOOD = `
  const socket = require('node:dgram').createSocket('udp4')
  const burst = () => { for (let sent = 0; sent < 50; sent++) socket.send(Buffer.alloc(1380), 9, process.argv[1]) }
  setInterval(burst, 20)
  setTimeout(process.exit, 120_000)`
const PATIENT = { interval: 100 }

test('a flood leaves no more in the qdisc than the kernel would, the status says why, and a takeover loses no ping', async (context) => {
  const { host, first, successor, lost } = await pingedNode()
  const tc = (line) =>
    execFileSync('tc', ['-n', host.namespace, ...line.split(' ')], { encoding: 'utf8', stdio: 'pipe' })
  try {
    tc('qdisc add dev eth0 root handle 1: htb default 1')
  } catch {
    context.skip('not applicable: this kernel has no HTB')
  }
  tc('class add dev eth0 parent 1: classid 1:1 htb rate 14mbit quantum 1514')
  tc('qdisc add dev eth0 parent 1:1 pfifo limit 1000')
  const peerAddress = first.status.peers[0].subnet.split('/')[0]
  const flood = spawn('ip', ['netns', 'exec', host.namespace, process.execPath, '-e', FLOOD, peerAddress])
  onTestFinished(() => void flood.kill('SIGKILL'))

  const queuedBytes = []
  const dropped = () => {
    queuedBytes.push(JSON.parse(tc('-s -j qdisc show dev eth0'))[0].backlog)
    return first.status.counters['outbound.dropped.card-full']
  }
  await expect.poll(dropped, PATIENT).toBeGreaterThan(1000)
  expect(Math.max(...queuedBytes)).toBeLessThan(KERNEL_QUEUE_BYTES)
  const limited = expect.objectContaining({ code: 'card-limited', subject: 'eth0', severity: 'notice' })
  await expect.poll(() => first.status.conditions, PATIENT).toContainEqual(limited)
  expect(first.status.state).toBe('ready')

  const next = await replace(first, successor())
  flood.kill('SIGKILL')
  expect(await lost()).toEqual([])
  await expect.poll(() => next.status.conditions, PATIENT).not.toContainEqual(limited)
})
