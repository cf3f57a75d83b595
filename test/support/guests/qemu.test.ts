// Guests use KVM only where it boots their kernel. Scripts stand in for QEMU; test/guests/accelerator.test.ts has the real one.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { ARCHITECTURES, type Architecture, canBoot, qemuCommand } from './qemu.ts'

const BOOTS = "echo 'Kernel panic - not syncing: VFS: Unable to mount root fs on unknown-block(0,0)'"
const HANGS = "trap '' TERM; exec sleep 600"

/** Puts a script into PATH as QEMU. Each of its `calls` is a process ID, followed by the arguments. */
function installQemu(script: string) {
  const directory = temporaryDirectory()
  const log = `${directory}/calls`
  writeFileSync(log, '')
  writeFileSync(`${directory}/${ARCHITECTURES.amd64.program}`, `#!/bin/sh\necho $$ "$@" >>${log}\n${script}\n`, {
    mode: 0o755,
  })
  vi.stubEnv('PATH', `${directory}:${process.env.PATH}`)
  onTestFinished(() => void vi.unstubAllEnvs())
  return { kernel: `${directory}/vmlinux`, calls: () => readFileSync(log, 'utf8').split('\n').slice(0, -1) }
}

function acceleratorsOf(kernel: string, architecture: Architecture = 'amd64'): string[] {
  const guest = { memoryMebibytes: 512, initramfs: 'initramfs', kernelArguments: [], taps: [], rootDevice: [] }
  const command = qemuCommand({ ...guest, architecture, kernel })
  return command.filter((_, index) => command[index - 1] === '-accel')
}

test.for([
  { qemu: 'boots the kernel', script: BOOTS, accelerator: 'kvm' },
  { qemu: 'cannot open /dev/kvm', script: 'exit 1', accelerator: 'tcg' },
  { qemu: 'exits after an early panic', script: "echo 'Kernel panic - not syncing'", accelerator: 'tcg' },
])('if QEMU $qemu, guests use $accelerator after one attempt', ({ script, accelerator }) => {
  const { kernel, calls } = installQemu(script)
  expect(acceleratorsOf(kernel)).toEqual([accelerator])
  expect(acceleratorsOf(kernel)).toEqual([accelerator])
  expect(calls()).toEqual([expect.stringContaining(`-accel kvm ${ARCHITECTURES.amd64.machine} `)])
  expect(calls()[0]).toContain(`-kernel ${kernel} `)
})

test.for([
  { qemu: 'reports an internal error', script: `echo 'KVM internal error. Suberror: 1' >&2; ${HANGS}` },
  { qemu: 'prints nothing', script: HANGS },
  { qemu: 'cannot reset the guest', script: `${BOOTS}; ${HANGS}` },
])('a QEMU that $qemu and hangs does not count, and is killed', ({ script }) => {
  const { kernel, calls } = installQemu(script)
  expect(canBoot('kvm', kernel, 500)).toBe(false)
  expect(calls().filter((call) => existsSync(`/proc/${Number.parseInt(call, 10)}`))).toEqual([])
})

test('a board with arm64 is always emulated', () => {
  const { kernel, calls } = installQemu(BOOTS)
  expect(acceleratorsOf(kernel, 'arm64')).toEqual(['tcg'])
  expect(calls()).toEqual([])
})
