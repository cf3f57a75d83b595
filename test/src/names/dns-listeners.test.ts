// Which program has port 53 of the name server's address, and how that program can free it.
import { expect, test } from 'vitest'
import { type DnsListener, parseListeners, portHolderOf } from '../../../src/names/dns-listeners.ts'
import { DNSMASQ_PID_FILE } from '../../../src/names/name-files.ts'
import { freePortRemedy, portNeedsOf } from '../../../src/names/port-conflict.ts'
import { commandsOfSteps } from '../../support/commands/remedy-steps.ts'

const listenerWith = (fields: Partial<DnsListener>): DnsListener => ({
  address: '0.0.0.0',
  program: 'dnsmasq',
  pid: process.pid,
  commandLine: [],
  unit: 'dns.service',
  ...fields,
})

test.each([
  ['0.0.0.0:53', '10.244.1.0', true],
  ['*:53', '10.244.1.0', true],
  ['0.0.0.0%virbr0:53', '10.244.1.0', true],
  ['10.244.1.0:53', '10.244.1.0', true],
  ['[::]:53', '10.244.1.0', false],
  ['127.0.0.53%lo:53', '10.244.1.0', false],
  ['[::]:53', 'fd00:1::', true],
  ['[fd00:1::]:53', 'fd00:1:0::', true],
  ['0.0.0.0:53', 'fd00:1::', false],
])('a socket on %s has the port of %s: %s', (local, address, isHolder) => {
  const line = `tcp LISTEN 0 32 ${local} 0.0.0.0:* users:(("named",pid=90,fd=5),("systemd",pid=1,fd=40))`
  const holder = portHolderOf(parseListeners(line).map(listenerWith), address)
  expect(holder?.pid).toBe(isHolder ? 90 : undefined)
})

test("the service's own dnsmasq is no other program", () => {
  const own = listenerWith({ address: '10.244.1.0', commandLine: ['dnsmasq', `--pid-file=${DNSMASQ_PID_FILE}`] })
  expect(portHolderOf([own], '10.244.1.0')).toBeNull()
})

const RESTART = 'systemctl restart dns.service'
const FILE = import.meta.filename

test.each<[string, Partial<DnsListener>, unknown[], RegExp]>([
  [
    'dnsmasq on all addresses',
    { commandLine: ['dnsmasq', `--conf-file=${FILE}`, '--local-service'] },
    [expect.stringMatching(/ bind-dynamic .*flannel\*.*podman\*.* >>.*dns-listeners/), RESTART],
    /public address/,
  ],
  [
    'dnsmasq on each address',
    { address: '10.244.1.0', commandLine: ['dnsmasq', '-C', FILE] },
    [expect.not.stringContaining('bind-dynamic'), RESTART],
    /except-interface/,
  ],
  ['dnsmasq without a file', { commandLine: ['dnsmasq', '-C/dev/null'] }, [RESTART], /--bind-dynamic/],
  ['Pi-hole', { program: 'pihole-FTL' }, [expect.stringMatching(/eth0 .*BIND$/), RESTART], /public address/],
  ['a container', { program: 'docker-proxy' }, [], /-p 192.0.2.1:53:53\/udp/],
  ['another server', { program: 'unbound', unit: null }, [], /192.0.2.1/],
])('the cure for %s', (_name, fields, commands, phrase) => {
  const needs = portNeedsOf({ underlayInterface: 'eth0', underlayAddress: '192.0.2.1' }, 'flannel.1', true)
  const remedy = freePortRemedy(listenerWith(fields), needs)
  expect(commandsOfSteps(remedy)).toEqual(commands)
  expect(String(remedy)).toMatch(phrase)
})
