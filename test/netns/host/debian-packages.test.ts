// The set-up of the tests enables no service. A stand-in for apt-get does what Debian's packages do, in a private /etc.
// @module-tag root
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { PrivateHost } from '../../support/host/private-host.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

const WANTS = '/etc/systemd/system/multi-user.target.wants'

const enable = (name: string) => `
ln -sf /lib/systemd/system/${name}.service ${WANTS}
ln -sf ../init.d/${name} /etc/rc2.d/S01${name}`

test.each([0, 100])('new services neither start nor stay enabled when apt-get ends with %i', async (exitCode) => {
  const host = await PrivateHost.inNamespace(ownNamespace())
  const programs = temporaryDirectory()
  const aptGet = `#!/bin/sh\n${enable('added')}\n/usr/sbin/policy-rc.d; echo $? >/run/policy\nexit ${exitCode}`
  writeFileSync(`${programs}/apt-get`, aptGet, { mode: 0o755 })
  await host.sh(`mkdir /run/upper /run/work
    mount -t overlay overlay -o lowerdir=/usr/sbin,upperdir=/run/upper,workdir=/run/work /usr/sbin
    rm -rf /usr/sbin/policy-rc.d ${WANTS} /etc/rc2.d
    mkdir -p ${WANTS} /etc/rc2.d ${enable('own')}`)

  const install = `PATH="${programs}:$PATH" bash "${ROOT}/src/build/debian-packages.sh" added || echo failed`
  expect(await host.sh(install)).toBe(exitCode === 0 ? '' : 'failed\n')
  expect(await host.sh(`ls ${WANTS}; ls /etc/rc2.d`)).toBe('own.service\nK01added\nS01own\n')
  expect(await host.sh('cat /run/policy')).toBe('101\n')
  expect(await host.sh('ls /usr/sbin')).not.toContain('policy-rc.d')
})
