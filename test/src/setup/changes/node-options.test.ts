// The options of `init` and `join` beside those of the operator.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { unitStartOf } from '../../../../src/cli/start-flags.ts'
import { NodeOptions } from '../../../../src/setup/changes/node-options.ts'
import { SetupRecord } from '../../../../src/setup/changes/record.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

function optionsIn(text: string) {
  const path = `${temporaryDirectory()}/options`
  writeFileSync(path, text)
  return { path, options: new NodeOptions(unitStartOf, path) }
}

test('saved options reach the daemon together with those of the operator', () => {
  const { path, options } = optionsIn('FLANNELETTE_OPTS="--iface eth1 --ip-masq=false"\n')
  options.set({ 'etcd-password': 'a $b "c" #d', iface: 'eth1' })
  options.setDefault('ip-masq', 'true')
  options.save(new SetupRecord({ role: 'first', manager: 'systemd' }, `${path}.json`))
  const saved = new NodeOptions(unitStartOf, path)
  expect(saved.run).toMatchObject({ ifaces: ['eth1'], ipMasq: false, etcd: { password: 'a $b "c" #d' } })
  expect(() => saved.refuseOtherStore()).not.toThrow()
})

test.each(['FLANNELETTE_OPTS=--store=file:/x', 'FLANNELD_ETCD_PREFIX=/x', 'FLANNELETTE_OPTS=-kube-subnet-mgr'])(
  'a host with %s has another store',
  (line) => expect(() => optionsIn(line).options.refuseOtherStore()).toThrow('already configures a store'),
)

test('a value that the daemon would not get is refused', () => {
  const { options } = optionsIn('FLANNELETTE_OPTS=--iface=eth1\n')
  expect(() => options.set({ iface: 'eth2' })).toThrow('sets a different value for --iface')
  for (const value of ["it's", 'a\nB=1']) {
    expect(() => options.set({ 'etcd-password': value })).toThrow('apostrophe or a control character')
  }
})

test('options that an open quote would hide from systemd are not saved', () => {
  const { path, options } = optionsIn('A="1\n')
  options.set({ 'etcd-password': 'hunter2' })
  const save = () => options.save(new SetupRecord({ role: 'first', manager: 'systemd' }, `${path}.json`))
  expect(save).toThrow('line 1 opens a quote')
})

test('the options are those that systemd passes', () => {
  const { options } = optionsIn(
    'FLANNELETTE_OPTS=--iface eth1 \\\n  --ip-masq\nFLANNELETTE_ETCD_PASSWORD="pa$word"\nexport FLANNELETTE_ETCD_USERNAME=me\n',
  )
  expect(options.run).toMatchObject({ ifaces: ['eth1'], ipMasq: true, etcd: { password: 'pa$word', username: null } })
})
