// The values that the parser of environment files must give, held against the systemd of Debian 12 and of Debian 13.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { ownNamespace } from '../../support/host/own-namespace.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { CleanMachine } from '../../support/package/clean-machine.ts'
import { CONTAINER_ROOTS } from '../../support/package/container-host.ts'
import { ARGUMENTS_OF_A, CONTINUED_COMMENT, VALUES_OF_A } from '../../support/package/environment-files.ts'
import { packageObstacle } from '../../support/package/release.ts'

const UNIT = `[Service]
Type=oneshot
EnvironmentFile=-/mnt/%i.env
ExecStart=/bin/sh /mnt/note /mnt/%i $A
`
const NOTE = `file=$1; shift
env -0 >"$file.variables"
for word; do printf '%s\\0' "$word"; done >"$file.words"
`

test.for([12, 13] as const)('the systemd of Debian %i reads files as the parser does', async (debian, context) => {
  const obstacle = packageObstacle(CONTAINER_ROOTS[debian])
  if (obstacle !== null) context.skip(obstacle)
  const values = [...VALUES_OF_A, [CONTINUED_COMMENT, debian === 12 ? null : '1'] as const]
  const files = [
    ...values.map(([text]) => text),
    ...ARGUMENTS_OF_A.map(([value]) => `A="${value.replace(/["\\]/g, '\\$&')}"\n`),
  ]
  const shared = temporaryDirectory()
  writeFileSync(join(shared, 'probe@.service'), UNIT)
  writeFileSync(join(shared, 'note'), NOTE)
  for (const [index, text] of files.entries()) writeFileSync(join(shared, `${index}.env`), text)
  const machine = await CleanMachine.boot(ownNamespace(), shared, { root: CONTAINER_ROOTS[debian] })
  await machine.run(`
    cp probe@.service /etc/systemd/system
    systemctl start ${files.map((_, index) => `probe@${index}`).join(' ')}`)

  const noted = (name: string) => readFileSync(join(shared, name), 'utf8').split('\0').slice(0, -1)
  const valueIn = (index: number) =>
    noted(`${index}.variables`)
      .find((variable) => variable.startsWith('A='))
      ?.slice('A='.length) ?? null
  expect(values.map(([text], index) => [text, valueIn(index)])).toEqual(values)
  const words = ARGUMENTS_OF_A.map(([value], index) => [value, noted(`${values.length + index}.words`)])
  expect(words).toEqual(ARGUMENTS_OF_A)

  // `Systemd.endCause` reads this field.
  const results = await machine.run(`
    printf '[Service]\\nWatchdogSec=200ms\\nWatchdogSignal=SIGKILL\\nExecStart=sleep 60\\n' >/etc/systemd/system/hang.service
    systemctl start hang
    timeout 60 sh -c 'until journalctl --unit=hang --output=cat | grep -q "with result"; do sleep 0.1; done'
    journalctl --unit=hang.service --output-fields=UNIT_RESULT --output=cat --quiet --no-pager`)
  expect(results.split('\n')).toContain('watchdog')
})
