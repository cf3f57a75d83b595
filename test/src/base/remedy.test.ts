// Remedies as steps: how commands are quoted, how steps combine, and how they look in a line and in a terminal.
import { describe, expect, test } from 'vitest'
import { withRemedy } from '../../../src/base/errors.ts'
import { FIRST_HOST, onHost, placeholder, prefixed, sh, step, steps, stepsOf } from '../../../src/base/remedy.ts'
import { withEscapedStrings } from '../../../src/base/text.ts'
import { paragraph } from '../../../src/base/wrap.ts'
import { failureLine } from '../../../src/cli/failure-line.ts'
import { AWKWARD_NAMES, callsOf } from '../../support/commands/printed-command.ts'
import { commandsOfSteps, printedSteps, runSteps } from '../../support/commands/remedy-steps.ts'

const PLAIN = { colour: false, unicode: true }
const OPEN = step(
  'Accept the packets of the tunnel.',
  sh`ufw allow in on eth0 from ${'192.0.2.0/24'} to any port ${8472} proto udp`,
)
const REMOVE = step(
  'If the node is gone for good, remove it to free its lease.',
  sh`flannelette remove-node ${placeholder('NAME')}`,
  FIRST_HOST,
)
const REMEDY = steps(OPEN, REMOVE, 'The daemon then reconnects by itself.')

describe('a command', () => {
  test.each([...AWKWARD_NAMES, '', '\u001b[2J', 'a\rb'])('has the name %j as one word', (name) => {
    expect(callsOf(sh`show ${name} --name=${name} ${[name, 1]}`.line)).toEqual([
      ['show', name, `--name=${name}`, name, '1'],
    ])
  })

  test('does not begin with an assignment from outside', () => {
    expect(callsOf(sh`${['A=b', 'c']}`.line)).toEqual([['A=b', 'c']])
  })

  test('takes other commands with their placeholders, and empty lists', () => {
    const inner = sh`ping ${[]} ${placeholder('ADDRESS')}`
    expect(sh`${inner} | tail ${[]}`).toEqual({ line: 'ping ADDRESS | tail', hasPlaceholder: true })
    expect(sh`ping ${'ADDRESS'}`.hasPlaceholder).toBe(false)
  })
})

describe('steps', () => {
  test('without a command are a string', () => {
    expect(steps('Wait.', null, false, '', 'Then try again.')).toBe('Wait. Then try again.')
    expect(steps('it failed', 'try again')).toBe('it failed; try again')
    expect(steps()).toBe('')
  })

  test('follow their message in one line', () => {
    expect(withRemedy('eth0 is down', step('Bring eth0 up.', sh`ifup eth0`, 'host2'))).toBe(
      'eth0 is down. Bring eth0 up (on host2): `ifup eth0`.',
    )
  })

  test('keep their commands behind a prefix, on another host, and when escaped', () => {
    expect(stepsOf(prefixed('If it is up, ', OPEN))).toEqual([
      { ...OPEN.list[0], text: 'If it is up, accept the packets of the tunnel.' },
    ])
    expect(stepsOf(onHost('host2', REMEDY)).map(({ host }) => host)).toEqual(['host2', FIRST_HOST, undefined])
    expect(withEscapedStrings(REMEDY)).toStrictEqual(REMEDY)
  })
})

describe('a terminal', () => {
  test.each([60, 120])('of %i columns has each command on its own lines', (columns) => {
    expect(`\n${paragraph(REMEDY, { ...PLAIN, columns }, 'next: ')}`).toMatchSnapshot()
  })

  test.each(AWKWARD_NAMES)('prints a command with the name %j that can be pasted at any width', (name) => {
    for (const columns of [12, 24, 60]) {
      const text = paragraph(step('Go.', sh`show the name ${name} ${`${name} ${name}`}`), { ...PLAIN, columns })
      expect(callsOf(text.slice(text.indexOf('\n')))).toEqual([['show', 'the', 'name', name, `${name} ${name}`]])
    }
  })

  test('gives text from outside no line of its own', () => {
    const name = 'x\n  ip link delete eth0\u001b[2K'
    const remedy = step(`Restart ${name}.`, sh`docker restart ${name}`, name)
    expect(paragraph(remedy, PLAIN).trimEnd().split('\n')).toHaveLength(2)
    expect(paragraph(remedy, PLAIN)).not.toContain('\u001b')
    expect(commandsOfSteps(`Restart ${name}.`)).toEqual([])
  })

  test('lists the steps of a failure, and a log has them in one line', () => {
    const failure = { code: 'usage', message: 'it failed', remedy: OPEN } as const
    expect(failureLine(failure, 'plain', 0, PLAIN).split('\n')[2]).toBe(`    ${OPEN.list[0]!.command}`)
    expect(failureLine(failure, 'plain', 0)).toBe(`flannelette: it failed. ${OPEN}\n`)
    expect(JSON.parse(failureLine(failure, 'json', 0, PLAIN))).toMatchObject({ remedy: `${OPEN}`, steps: OPEN.list })
  })
})

test('runSteps runs each command on its host, and nothing if one cannot run', async () => {
  const ran: string[] = []
  const shell = (host: string) => (line: string) => ran.push(`${host}: ${line}`)
  const hosts = { [FIRST_HOST]: shell('first') }
  await expect(runSteps(REMEDY, shell('here'))).rejects.toThrow('no shell')
  await expect(runSteps(REMEDY, shell('here'), { hosts })).rejects.toThrow('no value')
  await expect(runSteps('Wait.', shell('here'))).rejects.toThrow('no command')
  await runSteps({ steps: stepsOf(REMEDY) }, shell('here'), { hosts, fill: { NAME: 'a b' } })
  expect(ran).toEqual([`here: ${OPEN.list[0]!.command}`, "first: flannelette remove-node 'a b'"])
})

test('printedSteps reads the steps of a remedy, and commands that are set apart by an empty line', () => {
  const printed = `A heading:\n${paragraph(REMEDY, PLAIN, '  ')}Invite the nodes:\n\n  invite a\n  invite b\n\nDone.\n`
  expect(printedSteps(printed)).toMatchObject([
    { command: OPEN.list[0]!.command },
    { command: 'flannelette remove-node NAME', host: FIRST_HOST },
    { command: 'invite a' },
    { command: 'invite b' },
  ])
})

test('a test cannot search steps as if they were text', () => {
  expect(() => expect(REMEDY).not.toContain('iptables')).toThrow('remedyText')
})
