// A printed command, as a real shell splits it.
import { expect, test } from 'vitest'
import { linkOperand, nameOperand, pathOperand, shellCommand } from '../../../src/base/shell-command.ts'
import { AWKWARD_NAMES, callsOf } from '../../support/commands/printed-command.ts'

test('ordinary words and numbers are printed as they are', () => {
  expect(shellCommand('ip', 'link', 'set', 'flannel.1', 'mtu', 1450)).toBe('ip link set flannel.1 mtu 1450')
})

test('a shell starts one program with exactly the given words', () => {
  const words = ['program', ...AWKWARD_NAMES, '', '*']
  expect(callsOf(shellCommand(...words))).toEqual([words])
})

test('a first word with an equals sign is the program, not an assignment', () => {
  expect(callsOf(shellCommand('a=b', 'c=d'))).toEqual([['a=b', 'c=d']])
})

test('a command can be a word of another command', () => {
  const inner = ['program', ...AWKWARD_NAMES]
  const [outer] = callsOf(shellCommand('sh', '-c', shellCommand(...inner)))
  expect(callsOf(outer![2]!)).toEqual([inner])
})

test('a path that starts with a dash does not look like an option', () => {
  expect(['-rf', '/run/-a', 'a-b'].map(pathOperand)).toEqual(['./-rf', '/run/-a', 'a-b'])
})

test('a name that starts with a dash follows the end of the options', () => {
  expect(['-x/config', '/x/config'].map(nameOperand)).toEqual([['--', '-x/config'], ['/x/config']])
})

test('a device whose name could be a keyword of ip link is marked as a device', () => {
  expect(['br', 'up', 'eth0', 'flannel-wg'].map(linkOperand)).toEqual([
    ['dev', 'br'],
    ['dev', 'up'],
    ['eth0'],
    ['flannel-wg'],
  ])
})
