// How a link is limited and restored, with a scripted tc.
import { readFileSync, writeFileSync } from 'node:fs'
import { expect, test, vi } from 'vitest'
import { type LabPath, onLimitedLink } from '../../../src/bench/lab-path.ts'
import { temporaryPath } from '../../support/host/this-process.ts'

const PATH = { hostNamespaces: ['one', 'two'] } as unknown as LabPath

/** Makes every command in a namespace succeed, unless it contains `failingWord`. Returns a reader of the commands so far. */
function scriptCommands(failingWord = 'nothing', error = ''): () => string[] {
  const directory = temporaryPath(process.env.PATH!)
  const script = `#!/bin/sh
    shift 2
    echo "$*" >>${directory}/log
    case "$*" in *${failingWord}*) echo '${error}' >&2; exit 2 ;; esac`
  writeFileSync(`${directory}/ip`, script, { mode: 0o755 })
  return () => readFileSync(`${directory}/log`, 'utf8').trim().split('\n')
}

test('a slow card has HTB and a FIFO on both hosts, until its load ends', async () => {
  const commands = scriptCommands()
  const beforeLoad = await onLimitedLink(PATH, '100mbit-fifo', async () => commands())
  expect(beforeLoad).toEqual(
    ['one', 'two'].flatMap((host) => [
      `${host} tc qdisc add dev eth0 root handle 1: htb default 1`,
      `${host} tc class add dev eth0 parent 1: classid 1:1 htb rate 100mbit quantum 1514`,
      `${host} tc qdisc add dev eth0 parent 1:1 pfifo limit 1000`,
    ]),
  )
  expect(commands().slice(beforeLoad.length)).toEqual([
    'one tc qdisc delete dev eth0 root',
    'two tc qdisc delete dev eth0 root',
  ])
})

test.each([
  'Error: Specified qdisc kind is unknown.',
  'Error: Specified qdisc not found.',
  'RTNETLINK answers: No such file or directory',
])('"%s" skips the load, and names the missing option of the kernel', async (error) => {
  const commands = scriptCommands('htb', error)
  const load = vi.fn()
  await expect(onLimitedLink(PATH, '100mbit-fifo', load)).rejects.toThrow('no htb qdisc (CONFIG_NET_SCH_HTB)')
  expect(load).not.toHaveBeenCalled()
  expect(commands()).toHaveLength(1)
})

test('any other error of tc is passed on', async () => {
  scriptCommands('htb', 'Error: Exclusivity flag on, cannot modify.')
  await expect(onLimitedLink(PATH, '100mbit-fifo', vi.fn())).rejects.toThrow('Exclusivity flag on')
})

test('a limit that is only half built is removed', async () => {
  const commands = scriptCommands('pfifo', 'RTNETLINK answers: Cannot allocate memory')
  await expect(onLimitedLink(PATH, '100mbit-fifo', vi.fn())).rejects.toThrow('Cannot allocate memory')
  expect(commands().at(-1)).toBe('one tc qdisc delete dev eth0 root')
})
