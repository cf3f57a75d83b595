// Which program has port 53 on all addresses, and what the config of a dnsmasq says.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { readDnsmasqConfig, wildcardListenerIn } from '../../../../src/tools/doctor/dns-listeners.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

test.each([
  ['0.0.0.0:53', true],
  ['*:53', true],
  ['[::]:53', true],
  ['0.0.0.0%virbr0:53', false],
  ['10.244.1.129:53', false],
  ['127.0.0.53%lo:53', false],
])('a socket on %s has the port on all addresses: %s', (local, isHolder) => {
  const line = `tcp LISTEN 0 32 ${local} 0.0.0.0:* users:(("named",pid=90,fd=5),("systemd",pid=1,fd=40))`
  expect(wildcardListenerIn(line)).toEqual(isHolder ? { program: 'named', pid: 90 } : null)
})

test.each([
  ['#interface=eth0\nexcept-interface=eth1\ninterface-name=a,eth0', 'lan', [], false],
  ['interface=eth0', 'lan', [], true],
  ['listen-address=192.168.1.2', 'lan', [], true],
  ['interface=eth0', 'lan.dpkg-old', [], false],
  ['', 'lan', ['--interface=eth0'], true],
  ['', 'lan', ['-a', '192.168.1.2'], true],
])('a dnsmasq with %j in the file %s, and the options %j, is restricted: %s', (text, name, options, isRestricted) => {
  const directory = temporaryDirectory()
  const file = `${directory}/dnsmasq.conf`
  mkdirSync(`${directory}/parts`)
  writeFileSync(file, '')
  writeFileSync(`${directory}/parts/${name}`, text)
  const commandLine = ['dnsmasq', '-C', file, '-7', `${directory}/parts,.dpkg-old`, '--local-service', ...options]
  expect(readDnsmasqConfig(process.pid, commandLine)).toEqual({ file, isRestricted })
})
