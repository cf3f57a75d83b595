// The packages on hosts other than a current Debian: BusyBox in place of the GNU tools, the host's Node, another libc.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { packageVersion } from '../../../src/base/version.ts'
import { attempt, isInstalled, run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { textOf } from '../../support/rules/source-tree.ts'

/** All that the scripts of a tarball get. POSIX specifies each of them. */
const POSIX_PROGRAMS = 'cat chmod cp dirname find grep id mkdir od rm rmdir sed sort tr uname'.split(' ')
/** Hides what an installation reads and writes. Node is that of the host, in one of the places where a service finds it. */
const EMPTY_HOST = `
for directory in /usr/local /etc/default /run /var/lib; do mount -t tmpfs tmpfs $directory; done
mkdir /usr/local/sbin && ln -s /proc/${process.pid}/exe /usr/local/sbin/node
PATH=$0`

const work = mkdtempSync(join(tmpdir(), 'flannelette-other-hosts-'))
const applets = `${work}/applets`
const obstacle = () => packageObstacle() ?? (isInstalled('busybox') ? null : 'busybox is not installed')

beforeAll(async () => {
  if (obstacle() !== null) return
  await packInto(work)
  const unpack = `mkdir glibc musl
    (umask 077 && tar -xzf ./*.tar.gz -C glibc --strip-components=1 --no-same-permissions --exclude=lib/flannelette/node)
    tar -xzf without-node/*-musl.tar.gz -C musl --strip-components=1`
  execFileSync('sh', ['-ec', unpack], { cwd: work })
  mkdirSync(applets)
  const busybox = execFileSync('which', ['busybox'], { encoding: 'utf8' }).trim()
  for (const program of POSIX_PROGRAMS) symlinkSync(busybox, `${applets}/${program}`)
}, 900_000)

beforeEach((context) => {
  if (obstacle() !== null) context.skip(obstacle()!)
})

afterAll(() => rmSync(work, { recursive: true }))

function onEmptyHost(script: string, path = applets) {
  return attempt(['unshare', '--mount', 'sh', '-ec', `${EMPTY_HOST}\n${script}`, path], { timeoutMs: 300_000 })
}

test("BusyBox's POSIX programs install, replace and remove a tarball that runs on the host's Node", async () => {
  const result = await onEmptyHost(`
    mkdir /usr/local/shared && /bin/ln -s shared /usr/local/share
    ${work}/glibc/install >/dev/null
    ${work}/glibc/install
    PATH=/usr/local/sbin /usr/local/bin/flannelette --version
    find /etc/default -type f -perm 600
    find /usr/local/shared -name flannelette.1.gz
    find /usr/local ! -type l ! -perm -o=r
    /usr/local/lib/flannelette/uninstall --purge
    find /usr/local /etc/default ! -type d | sort`)
  expect(result).toMatchObject({ exitCode: 0, stderr: '' })
  expect(result.stdout.trim().split('\n')).toEqual([
    packageVersion(),
    '/etc/default/flannelette',
    '/usr/local/shared/man/man1/flannelette.1.gz',
    '/usr/local/sbin/node',
    '/usr/local/share',
  ])
})

/** Resolves with the message of an `install` that has refused, and has changed nothing. */
async function refusalOf(tarball: string, path?: string): Promise<string> {
  const { stdout, stderr } = await onEmptyHost(`${work}/${tarball}/install || echo /usr/local/* /etc/default/*`, path)
  expect(stdout).toBe('/usr/local/sbin /etc/default/*\n')
  return stderr
}

test("the musl tarball has koffi's build for musl, and is refused on glibc", async () => {
  const builds = await run(['find', `${work}/musl`, '-name', 'koffi.node'])
  expect(builds).toMatch(/^\S+\/musl_\w+\/koffi\.node\n$/)
  expect(await refusalOf('musl')).toMatch(/does not run here; it must be the one for \w+ with/)
})

test('a 32-bit system is refused with the reason', async () => {
  const first = temporaryDirectory()
  writeFileSync(`${first}/od`, '#!/bin/sh\necho "   1"\n', { mode: 0o755 })
  expect(await refusalOf('musl', `${first}:${applets}`)).toMatch(/32-bit system.*64-bit pointers/)
})

test('a missing program is named before anything changes', async () => {
  const path = temporaryDirectory()
  for (const program of POSIX_PROGRAMS.filter((name) => name !== 'sort'))
    symlinkSync(`${applets}/${program}`, `${path}/${program}`)
  expect(await refusalOf('glibc', path)).toContain('the program sort is missing')
})

test.for([
  ['0.9.0', '0.10.0', true],
  ['0.10.0', '0.9.0', false],
  ['0.4.0-dev', '0.4.0', true],
  ['0.4.0', '0.4.0~dev', false],
  ['0.4.0-dev', '0.4.0~dev', false],
  ['1.0.0-rc.2', '1.0.0-rc.10', true],
  ['0.4.0', '', false],
] as const)("with BusyBox's sort, %s is older than '%s': %s", async ([version, other, isOlder]) => {
  const [definition] = /^is_older\(\).*?^\}/ms.exec(textOf('src/build/package/service.sh'))!
  const { exitCode } = await attempt(['sh', '-c', `PATH=$0\n${definition}\nis_older "$@"`, applets, version, other])
  expect(exitCode === 0).toBe(isOlder)
})

test('the .deb has no member in zstd, which the dpkg of Debian 11 cannot unpack', async () => {
  const deb = readdirSync(work).find((name) => name.endsWith('.deb'))
  expect(await run(['ar', 't', `${work}/${deb}`])).toBe('debian-binary\ncontrol.tar.gz\ndata.tar.gz\n')
})
