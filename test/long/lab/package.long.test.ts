// The npm package as users install it: packed, installed into an empty prefix without compiler and network, and run from
// there. Its dependencies come from this tree, at the versions of the lock file.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, delimiter, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { openTunnelTerminal } from '../../support/lab/tunnel-terminal.ts'
import { ROOT } from '../../support/rules/source-tree.ts'

/** The only programs in PATH: those that npm and a lab need. */
const PROGRAMS = 'node sh env tee cat ip bridge ping nft ethtool'.split(' ')

// Not below tmpdir(): Node searches the folders above for packages too, and /tmp may contain some.
const directory = mkdtempSync('/var/tmp/flannelette-package-')
const bin = join(directory, 'bin')
const prefix = join(directory, 'prefix')
let packed: string[] = []

/** Runs a command with only those programs. */
function run(program: string, ...argv: string[]) {
  const env = { PATH: bin, HOME: directory, NO_COLOR: '1' }
  const { status, stdout, stderr } = spawnSync(program, argv, { cwd: prefix, env, encoding: 'utf8', timeout: 240_000 })
  return { status, stdout, stderr }
}

const flannelette = (...argv: string[]) => run(join(prefix, 'node_modules/.bin/flannelette'), ...argv)

function whereIs(program: string): string {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/sbin']
  const found = folders.map((folder) => join(folder, program)).find((path) => existsSync(path))
  if (found === undefined) throw new Error(`${program} is not here`)
  return found
}

/** Packs this package as it is, because a build would replace files that other tests run. */
function pack(): { readonly filename: string; readonly files: readonly { readonly path: string }[] } {
  const command = ['pack', '--json', '--loglevel=error', '--ignore-scripts', '--pack-destination', directory]
  const output = execFileSync('npm', command, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
  return JSON.parse(output.slice(output.indexOf('[\n')))[0]
}

/** Returns a manifest with a tarball for each package that the lock file installs with this one. */
function manifestWith(ownTarball: string) {
  const dependencies: Record<string, string> = { flannelette: `file:${ownTarball}` }
  const optionalDependencies: Record<string, string> = {}
  const overrides: Record<string, Record<string, string>> = {}
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
  for (const [path, { dev, optional }] of Object.entries<{ dev?: true; optional?: true }>(packages)) {
    if (path === '' || dev || !existsSync(join(ROOT, path))) continue
    // tar is much faster than `npm pack`. build/Release is the work of this machine's compiler.
    const tarball = join(directory, `${path.replaceAll('/', '-')}.tar`)
    const excluded = ['--exclude=node_modules', '--exclude=build/Release']
    execFileSync('tar', ['-cf', tarball, '--hard-dereference', ...excluded, basename(path)], {
      cwd: join(ROOT, path, '..'),
    })
    // A second version of a package is installed below the package that needs it.
    const [, name = '', nested] = path.split(/\/?node_modules\//)
    if (nested !== undefined) overrides[name] = { ...overrides[name], [nested]: `file:${tarball}` }
    else if (optional) optionalDependencies[name] = `file:${tarball}`
    else dependencies[name] = `file:${tarball}`
  }
  return { private: true, dependencies, optionalDependencies, overrides }
}

beforeAll(() => {
  for (const folder of [bin, prefix]) mkdirSync(folder)
  for (const program of PROGRAMS)
    symlinkSync(program === 'node' ? process.execPath : whereIs(program), join(bin, program))
  const { filename, files } = pack()
  packed = files.map(({ path }) => path)
  writeFileSync(join(prefix, 'package.json'), JSON.stringify(manifestWith(join(directory, filename))))
  const installed = run(whereIs('npm'), 'install', '--offline', '--no-audit', '--no-fund', '--loglevel=error')
  expect(installed).toMatchObject({ stderr: '', status: 0 })
}, 300_000)

afterAll(() => rmSync(directory, { recursive: true, force: true }))

test('it contains the program and its pages, and nothing that only development needs', () => {
  const ours =
    /^(dist\/web\/(live|playground)\/(index\.html|app\.js|app\.css)|docs\/(trace|bench)\.schema\.json|dist\/(src|dataplane)\/.+\.c?js|dist\/dataplane\/.+\.d\.ts|dataplane\/README\.md|docs\/.+\.(md|svg|png|cast)|docs\/status\.schema\.json|docs\/tunnel\.ts|docs\/exercises\/.+\.patch|dist\/flannelette\.cdx\.json|docs\/deploy\/.+|src\/build\/package\/(systemd|k3s-board)\/.+|README\.md|CHANGELOG\.md|LICENSE|dist\/src\/BUNDLED-LICENSES|package\.json)$/
  expect(packed.filter((path) => !ours.test(path))).toEqual([])
  expect(packed).toContain('dist/web/playground/app.js')
  expect(packed).toContain('dist/flannelette.cdx.json')
  expect(packed).toContain('dist/src/launcher.cjs')
  expect(packed).toContain('dist/src/main-load.js')
  expect(packed).toContain('dist/dataplane/memory/kernels.generated.js')
})

test('its bundle holds no second copy of a package that npm installs', () => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
  const licenses = readFileSync(join(prefix, 'node_modules/flannelette/dist/src/BUNDLED-LICENSES'), 'utf8')
  expect(licenses).toMatch(/^@kubernetes\/client-node /m)
  expect(Object.keys(dependencies).filter((name) => new RegExp(`^${name} \\d`, 'm').test(licenses))).toEqual([])
})

test('the Kubernetes store and the CNI plugin run without the packages of development', () => {
  const { stderr } = flannelette('run', '--kube-subnet-mgr', '--kubeconfig-file=/nowhere')
  expect(stderr).toContain('--kubeconfig-file /nowhere cannot be read')
  expect(run(join(prefix, 'node_modules/.bin/flannelette-cni')).stderr).toContain('is a CNI plugin')
})

const readme = readFileSync(join(ROOT, 'dataplane/README.md'), 'utf8')

function compile(file: string, code: string): void {
  writeFileSync(join(prefix, file), code)
  const tsc = join(ROOT, 'node_modules/typescript/bin/tsc')
  const types = ['--typeRoots', join(ROOT, 'node_modules/@types'), '--types', 'node']
  const words = [tsc, '--strict', '--target', 'es2023', '--module', 'nodenext', ...types, file]
  const compiled = spawnSync(process.execPath, words, { cwd: prefix, encoding: 'utf8' })
  expect(compiled).toMatchObject({ stdout: '', status: 0 })
}

test("the library's example makes a host an endpoint for the kernel's VXLAN", async () => {
  compile('endpoint.mts', codeBlocks(readme, 'ts')[1])
  const sh = (host, script) => execFileSync('ip', ['netns', 'exec', host, 'sh', '-ec', script], { encoding: 'utf8' })
  for (const host of ['library', 'library-peer']) {
    execFileSync('ip', ['netns', 'add', host])
    onTestFinished(() => void execFileSync('ip', ['netns', 'delete', host]))
  }
  sh(
    'library',
    'ip link set lo up; ip link add eth0 up type veth peer eth0 netns library-peer; ip address add 192.0.2.1/24 dev eth0',
  )
  sh('library-peer', 'ip link set eth0 up; ip address add 192.0.2.2/24 dev eth0')
  const words = ['netns', 'exec', 'library', process.execPath, 'endpoint.mjs']
  const endpoint = spawn('ip', words, { cwd: prefix, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void endpoint.kill())
  const exit = once(endpoint, 'exit')
  expect(String(await Promise.race([once(endpoint.stdout, 'data'), exit]))).toContain('forwarding')
  expect(sh('library-peer', codeBlocks(readme, 'sh')[0])).toContain(' 1 received')
  expect(sh('library', 'ping -c 1 -s 4000 10.244.2.0')).toContain(' 1 received')
  endpoint.kill('SIGINT')
  await exit
  expect(sh('library', 'ip link')).not.toContain('overlay0')
})

test('the dataplane is a library: a strict program compiles against both exports and runs', () => {
  const onLinux = [
    "import { errno, readDeviceMtu } from 'flannelette/dataplane/linux'",
    "console.log((await readDeviceMtu('lo')) > 0, (await readDeviceMtu('none')) < 0, errno.EIO)",
  ]
  compile('example.mts', `${codeBlocks(readme, 'ts')[0]}${onLinux.join('\n')}\n`)
  const { status, stdout, stderr } = run('node', 'example.mjs')
  expect([stderr, status]).toEqual(['', 0])
  expect(stdout).toBe(`${codeBlocks(readme, 'text')[0]}true true 5\n`)
})

test('it reports its version', () => {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string }
  expect(flannelette('--version')).toEqual({ status: 0, stdout: `${version}\n`, stderr: '' })
})

test('it prints help with examples and exit codes', () => {
  const { status, stdout, stderr } = flannelette('run', '--help')
  expect([status, stderr]).toEqual([0, ''])
  expect(stdout).toMatch(/^Usage: .*--store.*Exit codes:/s)
})

test('a start that fails prints one line with the remedy', () => {
  const { status, stdout, stderr } = flannelette(
    'run',
    `--store=file:${directory}/none`,
    `--state-dir=${directory}/state`,
  )
  expect([status, stdout]).toEqual([1, ''])
  expect(stderr).toMatch(/^\{"level":"fatal"[^\n]*--store[^\n]*none does not exist"\}\n$/)
})

test('the raw driver reports its missing package, which could not be built here', () => {
  expect(existsSync(join(prefix, 'node_modules/raw-socket/build/Release/raw.node'))).toBe(false)
  try {
    const { status, stderr } = flannelette('lab', 'up', '--name', 'rawless', '--hosts', '2', '--driver', 'raw')
    expect(status).toBe(1)
    expect(stderr).toMatch(/--driver raw needs the npm package raw-socket.*npm rebuild --prefix \S+ raw-socket/s)
  } finally {
    flannelette('lab', 'down', '--name', 'rawless')
  }
})

test('its demo runs without iperf3, and says what it leaves out', () => {
  const { status, stdout } = flannelette('lab', 'demo', '--once', '-v', '--name', 'packagedemo')
  expect([status, stdout]).toEqual([
    0,
    expect.stringMatching(/apt-get install iperf3.*delivered to the kernel of host3/s),
  ])
})

describe('a lab of the installed package', () => {
  const lab = (...argv: string[]) => flannelette('lab', ...argv, '--name', 'packaged')

  afterAll(() => void lab('down'))

  test('runs the tunnel in one file', async () => {
    onTestFinished(() => void lab('down'))
    expect(lab('up', '--hosts', '2', '--pods', '1', '--direct').status).toBe(0)
    const program = join(prefix, 'node_modules/.bin/flannelette')
    const terminal = await openTunnelTerminal([
      'env',
      `PATH=${bin}`,
      program,
      'lab',
      'tunnel',
      'host1',
      '--name=packaged',
    ])
    expect(lab('ping', 'all').status).toBe(0)
    expect(await terminal.pressCtrlC(), terminal.output()).toBe(0)
  })

  test('comes up, carries packets between all pods, and goes down', () => {
    // A daemon with this flag does not start without the files of the page.
    const up = ['up', '--hosts', '2', '--pods', '1', '--daemon-arg=--web-listen=:9402']
    for (const words of [up, ['ping', 'all'], ['down']]) {
      expect(lab(...words)).toEqual({
        status: 0,
        stdout: expect.any(String),
        stderr: expect.not.stringMatching(/fail|WARN/),
      })
    }
  })
})
