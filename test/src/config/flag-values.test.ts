// Where a flag's value comes from, and how flannel's ways of writing flags are understood.
import { describe, expect, test } from 'vitest'
import { FLAGS } from '../../../src/config/flag-table.ts'
import {
  type Environment,
  type FlagValues,
  fromGoFlags,
  shownValues,
  withoutFlagVariables,
} from '../../../src/config/flag-values.ts'
import { runOptions } from '../../../src/config/options.ts'
import { flagValues, refusalOf } from '../../support/commands/operator-input.ts'
import { remedyMatching } from '../../support/commands/remedy-steps.ts'

const settingOf = (values: FlagValues, name: string) => values.settings.find(({ flag }) => flag.name === name)!

/** A value that flag can have and that is not its default. */
const OTHER: Readonly<Record<string, string>> = { text: 'other', list: 'other', integer: '7' }

describe('precedence', () => {
  test.each(FLAGS.map((flag) => [flag.name, flag] as const))('of %s: flag, environment, default', (name, flag) => {
    const other = OTHER[flag.kind] ?? flag.choices?.[1] ?? String(flag.default !== 'true')
    const variable = `FLANNELETTE_${name.toUpperCase().replaceAll('-', '_')}`
    const [unset, environment, given] = [
      flagValues({}),
      flagValues({}, { [variable]: other }),
      flagValues({ [name]: [other] }, { [variable]: flag.default }),
    ].map((values) => settingOf(values, name))
    const standard = flag.default === '' ? [] : [{ text: flag.default }]
    expect(unset).toMatchObject({ origin: 'default', source: 'default', values: standard })
    expect(environment).toMatchObject({ origin: 'environment', source: variable, values: [{ text: other }] })
    expect(given).toMatchObject({ origin: 'flag', source: `--${name}`, values: [{ text: other }] })
  })

  test('flannel’s variables count for flannel’s flags, and for no others', () => {
    const values = flagValues({}, { FLANNELD_ETCD_PREFIX: '/x', FLANNELD_V: '4', FLANNELD_WORKERS: '4' })
    expect(['etcd-prefix', 'v', 'workers'].map((name) => values.text(name))).toEqual(['/x', '4', '1'])
    expect(values.notices).toEqual([])
  })

  test('ours wins over flannel’s, with one warning', () => {
    const values = flagValues({}, { FLANNELD_IFACE: 'eth0', FLANNELETTE_IFACE: 'eth1' })
    expect(values.text('iface')).toBe('eth1')
    expect(values.notices).toEqual(['FLANNELETTE_IFACE and FLANNELD_IFACE are both set: FLANNELETTE_IFACE counts'])
    expect(flagValues({ iface: ['eth2'] }, { FLANNELD_IFACE: 'a', FLANNELETTE_IFACE: 'b' }).notices).toEqual([])
  })

  test('an empty variable is as good as none, an empty flag takes the default away', () => {
    expect(flagValues({}, { FLANNELD_SUBNET_FILE: '' }).text('subnet-file')).toBe('/run/flannel/subnet.env')
    expect(flagValues({ 'public-ip': [''], iface: ['', 'eth1'] }).list('iface')).toMatchObject([{ text: 'eth1' }])
  })

  test('of a flag given twice the last one counts, a list keeps all; a variable is one element', () => {
    const values = flagValues({ driver: ['plain', 'raw'], iface: ['eth0', 'eth1'] }, { FLANNELD_IFACE_REGEX: 'a,b' })
    expect(values.list('driver')).toHaveLength(1)
    expect(values.text('driver')).toBe('raw')
    expect(values.list('iface').map(({ text }) => text)).toEqual(['eth0', 'eth1'])
    expect(values.list('iface-regex')).toHaveLength(1)
  })
})

test.each([
  [[], 'auto'],
  [['--tunnel-gso'], 'on'],
  [['--tunnel-gso=false'], 'off'],
  [['--tunnel-gso=auto'], 'auto'],
])('tunnel GSO with %j is %s', (words, mode) => {
  const given = fromGoFlags(words).map((word) => word.split('=')[1]!)
  expect(runOptions(flagValues(given.length === 0 ? {} : { 'tunnel-gso': given })).userspace).toMatchObject({
    tunnelGso: mode,
  })
  expect(refusalOf(() => fromGoFlags(['--tunnel-gso', 'auto'])).message).toContain('equals sign')
})

describe('the error about a wrong value names its source', () => {
  test.each<[string, Environment, RegExp]>([
    ['a number', { FLANNELD_HEALTHZ_PORT: 'x' }, /^FLANNELD_HEALTHZ_PORT=x is not a whole number$/],
    ['a fraction', { FLANNELETTE_WORKERS: '1.5' }, /^FLANNELETTE_WORKERS=1\.5 is not a whole number$/],
    ['a number too large', { FLANNELETTE_WORKERS: '17' }, /^FLANNELETTE_WORKERS=17 is out of range$/],
    ['a boolean', { FLANNELD_IP_MASQ: 'yes' }, /^FLANNELD_IP_MASQ=yes is neither true nor false$/],
    ['a choice', { FLANNELETTE_DRIVER: 'xdp' }, /^FLANNELETTE_DRIVER=xdp is not a valid choice$/],
  ])('%s', (_, environment, message) => {
    expect(refusalOf(() => flagValues({}, environment)).message).toMatch(message)
  })

  test('flags of Kubernetes may say what is the default anyway', () => {
    const given = { 'kube-subnet-mgr': ['0'], 'set-node-network-unavailable': ['true'], 'kube-api-url': [''] }
    expect(runOptions(flagValues(given)).notices).toEqual([])
  })
})

test.each(['1', 't', 'T', 'TRUE', 'true', 'True'])('%s is true, as for Go', (text) => {
  expect(flagValues({ 'ip-masq': [text] }).boolean('ip-masq')).toBe(true)
})

test.each(['0', 'f', 'F', 'FALSE', 'false', 'False'])('%s is false, as for Go', (text) => {
  expect(flagValues({ 'iptables-forward-rules': [text] }).boolean('iptables-forward-rules')).toBe(false)
})

test('flags without effect and variables that set nothing are reported', () => {
  const environment = {
    FLANNELETTE_IFCAE: 'eth0',
    FLANNELETTE_SERVICE_HOST: '10.0.0.1',
    FLANNELETTE_PORT_8472_UDP: 'x',
    FLANNELETTE_OPTS: '--ip-masq',
    FLANNELD_VERSION: 'true',
  }
  expect(flagValues({ vmodule: ['x=1'] }, environment).notices).toEqual([
    'FLANNELETTE_IFCAE sets nothing: did you mean FLANNELETTE_IFACE?',
    '--vmodule has no effect',
  ])
})

test('our variable overrules that of flannel, and both can be taken out of an environment', () => {
  const both = { FLANNELETTE_IFACE: 'eth2', FLANNELD_IFACE: 'eth3', FLANNELETTE_TEST_RUN: '1' }
  expect(flagValues({}, both).text('iface')).toBe('eth2')
  expect(withoutFlagVariables(both)).toEqual({})
})

test('seconds and minutes may have a unit, other numbers may not', () => {
  const read = (name: string, text: string) => flagValues({ [name]: [text] }).integer(name)
  expect(['5', '5s', '2m'].map((text) => read('iptables-resync', text))).toEqual([5, 5, 120])
  expect(['5', '120s', '1.5h'].map((text) => read('subnet-lease-renew-margin', text))).toEqual([5, 2, 90])
  expect(() => read('subnet-lease-renew-margin', '90s')).toThrow('not a whole number')
  expect(() => read('workers', '2s')).toThrow('not a whole number')
})

test('a FLANNELD_ variable is reported only if it resembles a flag', () => {
  const environment = { FLANNELD_ETCD_ENDPOINT: 'http://a:1', FLANNELD_IFACES: 'eth0', FLANNELD_OPTIONS: '-v=4' }
  expect(flagValues({}, environment).notices).toEqual([
    'FLANNELD_ETCD_ENDPOINT sets nothing: did you mean FLANNELD_ETCD_ENDPOINTS?',
    'FLANNELD_IFACES sets nothing: did you mean FLANNELD_IFACE?',
  ])
})

test('passwords are not shown, neither alone nor in a URL', () => {
  const given = { 'etcd-password': ['hunter2'], 'etcd-endpoints': ['https://u:hunter2@a:1,https://b:2'] }
  const values = flagValues(given)
  expect(shownValues(settingOf(values, 'etcd-password'))).toEqual(['********'])
  expect(shownValues(settingOf(values, 'etcd-endpoints'))).toEqual(['https://********@a:1,https://b:2'])
  expect(values.text('etcd-password')).toBe('hunter2')
})

describe('flags as Go writes them', () => {
  test.each([
    ['-iface=eth1', '--iface=eth1'],
    ['--iface eth1', '--iface=eth1'],
    ['-iface -odd', '--iface=-odd'],
    ['-ip-masq', '--ip-masq=true'],
    ['--ip-masq=false -v=4', '--ip-masq=false --v=4'],
    ['-v 10 --ip-masq', '--v=10 --ip-masq=true'],
    ['-v -ip-masq', '--v=1 --ip-masq=true'],
    ['-etcd-prefix=', '--etcd-prefix='],
    ['-log_backtrace_at=a.go:1', '--log_backtrace_at=a.go:1'],
    ['-h', '-h'],
    ['-ifcae=eth1', '--ifcae eth1'],
    ['-o json', '-o json'],
    ['-ojson', '-ojson'],
    ['-version', '--version'],
    ['-- -iface=eth1', '-- -iface=eth1'],
  ])('%j', (words, canonical) => {
    expect(fromGoFlags(words.split(' '))).toEqual(canonical.split(' '))
  })

  test('a boolean value as a separate word is refused, since Go would end all flags there', () => {
    expect(() => fromGoFlags(['--ip-masq', 'false'])).toThrow(
      expect.objectContaining({ remedy: remedyMatching('--ip-masq=false') }),
    )
  })
})

test('a daemon of a lab does not inherit variables that were meant for another', () => {
  const environment = { PATH: '/bin', FLANNELD_IFACE: 'eth0', FLANNELETTE_V: '4', FLANNEL_MTU: '1450' }
  expect(withoutFlagVariables(environment)).toEqual({ PATH: '/bin', FLANNEL_MTU: '1450' })
})

test('flags of Kubernetes beside etcd have no effect, as with flanneld', () => {
  const given = { 'kube-api-url': ['not a URL'], 'set-node-network-unavailable': ['false'] }
  expect(runOptions(flagValues(given, { FLANNELD_NET_CONFIG_PATH: '/x' })).notices).toEqual([
    '--kube-api-url has no effect without --kube-subnet-mgr',
    'FLANNELD_NET_CONFIG_PATH has no effect without --kube-subnet-mgr',
    '--set-node-network-unavailable has no effect without --kube-subnet-mgr',
  ])
})

test.each([
  ['healthz-port', '-1', 0],
  ['v', '-1', 0],
  ['iptables-resync', '0', 1],
])('--%s=%s, with which flanneld runs, counts as %i', (name, text, value) => {
  expect(flagValues({ [name]: [text] }).integer(name)).toBe(value)
})
