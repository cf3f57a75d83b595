// Options of a Docker daemon, byte for byte as flannel's script writes them.
import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { type DockerOptionsWanted, dockerOptions, routeToSubnet } from '../../../../src/model/state/docker-options.ts'

const FILE = 'FLANNEL_NETWORK=10.1.0.0/16\nFLANNEL_SUBNET=10.1.74.1/24\nFLANNEL_MTU=1472\nFLANNEL_IPMASQ=false\n'
const BIP = 'DOCKER_OPT_BIP="--bip=10.1.74.1/24"\n'
const IPMASQ = 'DOCKER_OPT_IPMASQ="--ip-masq=true"\n'
const MTU = 'DOCKER_OPT_MTU="--mtu=1472"\n'
const ALL = ' --bip=10.1.74.1/24 --ip-masq=true --mtu=1472'
const BOTH = { individual: true, combined: true, key: 'DOCKER_OPTS', ipMasq: true }

test.each<[string, Partial<DockerOptionsWanted>, string]>([
  ['without a flag both forms', {}, `${BIP}${IPMASQ}${MTU}DOCKER_OPTS="${ALL}"\n`],
  ['with -i one variable an option', { combined: false }, BIP + IPMASQ + MTU],
  ['with -c one variable', { individual: false }, `DOCKER_OPTS="${ALL}"\n`],
  ['with -k another name', { key: 'CUSTOM_KEY' }, `${BIP}${IPMASQ}${MTU}CUSTOM_KEY="${ALL}"\n`],
  ['with -m no masquerading option', { ipMasq: false }, `${BIP}${MTU}DOCKER_OPTS=" --bip=10.1.74.1/24 --mtu=1472"\n`],
])('%s', (_, wanted, text) => {
  expect(dockerOptions(FILE, {}, { ...BOTH, ...wanted })).toBe(text)
})

test('Docker masquerades only if flannel does not', () => {
  const text = dockerOptions(FILE.replace('=false', '=true'), {}, { ...BOTH, combined: false })
  expect(text).toContain('DOCKER_OPT_IPMASQ="--ip-masq=false"\n')
})

test('an FLANNEL_IPMASQ that is neither true nor false is refused, unless it is not needed', () => {
  const file = FILE.replace('=false', '=maybe')
  expect(() => dockerOptions(file, {}, BOTH)).toThrow(expect.objectContaining({ exitCode: 1 }))
  expect(dockerOptions(file, {}, { ...BOTH, ipMasq: false, combined: false })).toBe(BIP + MTU)
})

test('existing options are kept: in front of the new ones, and in alphabetical order', () => {
  const environment = { DOCKER_OPTS: '--debug', DOCKER_OPT_LOG: '--log-level=warn', PATH: '/bin' }
  expect(dockerOptions(FILE, environment, BOTH)).toBe(
    `${BIP}${IPMASQ}DOCKER_OPT_LOG="--log-level=warn"\n${MTU}` +
      'DOCKER_OPTS="--debug  --bip=10.1.74.1/24 --ip-masq=true --log-level=warn --mtu=1472"\n',
  )
})

test('a shell reads the values of the environment back unchanged', () => {
  const value = '--label="$(echo x)" `echo y` \\'
  const script = `${dockerOptions(FILE, { DOCKER_OPT_X: value }, BOTH)}printf %s "$DOCKER_OPT_X"`
  expect(execFileSync('sh', ['-c', script], { encoding: 'utf8' })).toBe(value)
})

test('a node without IPv4 has no --bip', () => {
  const file = 'FLANNEL_IPV6_SUBNET=fd00::1/64\nFLANNEL_MTU=1472\nFLANNEL_IPMASQ=false\n'
  expect(dockerOptions(file, {}, { ...BOTH, combined: false })).toBe(IPMASQ + MTU)
})

test('routeToSubnet clears the host bits', () => {
  expect(routeToSubnet(FILE)).toBe('10.1.74.0/24')
})
