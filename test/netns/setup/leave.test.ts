// `leave` on a host that was off for so long that another host holds its subnet.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { PrivateHost } from '../../support/host/private-host.ts'
import { OPTIONS_FILE } from '../../support/host/setup-steps.ts'
import { readyDaemon, twoHosts } from '../../support/lab/daemon-under-test.ts'

const RECORD = {
  version: 1,
  role: 'external',
  manager: 'foreground',
  changes: [{ kind: 'node', target: 'flannelette', netfilter: null }],
}

test('leave does not release a lease that another host has taken', async () => {
  const [host, other] = twoHosts()
  await (await readyDaemon(host, 0)).end('SIGTERM')
  const leaseFile = `${host.store}/subnets/${readdirSync(`${host.store}/subnets`)[0]}`
  // With this host's MAC the lease would be its own, written from another address.
  const ofOther = readFileSync(leaseFile, 'utf8')
    .replace(host.address, other.address)
    .replace(/(?:[0-9a-f]{2}:){5}[0-9a-f]{2}/, '02:00:00:00:00:02')
  writeFileSync(leaseFile, ofOther)

  const leaving = await PrivateHost.inNamespace(host.namespace)
  const flags = `--store=file:${host.store} --state-dir=${host.stateDirectory} --subnet-file=${host.subnetFile}`
  await leaving.sh(`echo 'FLANNELETTE_OPTS="${flags}"' >${OPTIONS_FILE}
    mkdir /etc/flannelette; echo '${JSON.stringify(RECORD)}' >/etc/flannelette/setup.json`)
  const { exitCode, stderr } = await leaving.command('leave --yes')
  expect(stderr).toContain('removed devices, routes, rules and state')
  expect(stderr).not.toMatch(/released the lease|stays until it expires/)
  expect(exitCode).toBe(0)
  expect(readFileSync(leaseFile, 'utf8')).toBe(ofOther)
})
