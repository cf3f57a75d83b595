// What doctor says about copies of flannelette-names, and about names that Compose projects share.
import { expect, test } from 'vitest'
import { namesCopy, sharedAliases } from '../../../../../src/tools/doctor/checks/names.ts'
import { type InspectedContainer, namedContainer } from '../../../../../src/tools/doctor/read-names.ts'

const UNIT = '/etc/systemd/system/flannelette-names.service'

function container(name: string, labels: Record<string, string>, aliases: string[] | null): InspectedContainer {
  const Labels = Object.fromEntries(Object.entries(labels).map(([key, value]) => [`com.docker.compose.${key}`, value]))
  return { Name: `/${name}`, Config: { Labels }, NetworkSettings: { Networks: { flannelette: { Aliases: aliases } } } }
}

const replica = (project: string, service: string, number = 1) =>
  container(`${project}-${service}-${number}`, { project, service, 'container-number': `${number}` }, [service])

test.each<[string, InspectedContainer[], string[]]>([
  ['two projects', [replica('shop', 'db'), replica('blog', 'db'), replica('blog', 'web')], ['db .*: blog, shop$']],
  ['replicas', [replica('shop', 'db'), replica('shop', 'db', 2)], []],
  ['a plain container', [replica('shop', 'db'), container('DB', {}, null)], ['db .*: a container without one, shop$']],
  ['an image of Compose', [replica('shop', 'db'), container('try', { project: 'blog', service: 'db' }, null)], []],
  ['an escape sequence', [replica('a\u001b[2J', 'db'), replica('b', 'db')], ['^[ -~]+$']],
])('shared aliases of %s', (_name, inspected, patterns) => {
  const findings = sharedAliases({ names: { copies: [], isEnabled: false, containers: inspected.map(namedContainer) } })
  expect(findings.map(({ message }) => message)).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)))
})

test('the remedy for a copy starts the packaged service only in place of an enabled one', () => {
  const remedies = (copies: string[], isEnabled: boolean) =>
    namesCopy({ names: { copies, isEnabled, containers: [] } }).map(({ remedy }) => remedy)
  expect(remedies([], true)).toEqual([])
  expect(remedies([UNIT], true)).toEqual([expect.stringContaining(`rm ${UNIT} && systemctl reenable`)])
  expect(remedies([UNIT], false)).toEqual([expect.stringMatching(/&& systemctl daemon-reload$/)])
})
