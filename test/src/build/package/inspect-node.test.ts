// Which runtimes a package can carry.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { attempt } from '../../../../src/host/command.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'
import { ROOT } from '../../../support/rules/source-tree.ts'

const OFFICIAL = {
  elfClass: 2,
  machine: 62,
  loader: '/lib64/ld-linux-x86-64.so.2',
  library: 'libstdc++.so.6',
  license: 'LICENSE',
}
const ADDRESS = 0x400000
const OFFSETS = { segments: 64, dynamic: 256, loader: 320, names: 384, end: 448 }

/** Returns the headers of a program that needs one library, elf(5). */
function programOf({ elfClass, machine, loader, library }: typeof OFFICIAL): Buffer {
  const file = Buffer.alloc(OFFSETS.end)
  const writeWords = (offset: number, words: number[]) => {
    for (const [index, word] of words.entries()) file.writeBigUInt64LE(BigInt(word), offset + 8 * index)
  }
  const segment = (type: number, offset: number, bytes: number) => [type, offset, ADDRESS + offset, 0, bytes, bytes, 0]
  file.write('\x7fELF')
  file[4] = elfClass
  file.writeUInt16LE(machine, 18)
  writeWords(32, [OFFSETS.segments])
  file.writeUInt16LE(56, 54)
  file.writeUInt16LE(3, 56)
  // PT_LOAD, PT_DYNAMIC and PT_INTERP; then DT_NEEDED and DT_STRTAB.
  writeWords(
    OFFSETS.segments,
    [segment(1, 0, OFFSETS.end), segment(2, OFFSETS.dynamic, 48), segment(3, OFFSETS.loader, 64)].flat(),
  )
  writeWords(OFFSETS.dynamic, [1, 1, 5, ADDRESS + OFFSETS.names])
  file.write(loader, OFFSETS.loader)
  file.write(library, OFFSETS.names + 1)
  return file
}

test.each([
  [{}, 0, /^amd64\n.*\/LICENSE\n$/],
  [{ machine: 183, loader: '/lib/ld-musl-aarch64.so.1' }, 0, /^arm64-musl\n/],
  [{ library: 'libnode.so.115' }, 1, /a host may lack: libnode\.so\.115\n$/],
  [{ library: 'libatomic.so.1' }, 1, /a host may lack: libatomic\.so\.1\n$/],
  [{ license: 'README' }, 1, /its license is not in/],
  [{ elfClass: 1 }, 1, /32-bit/],
  [{ machine: 243 }, 1, /not a program for amd64 or arm64/],
])('a Node with %j', async (change, exitCode, output) => {
  const node = { ...OFFICIAL, ...change }
  const prefix = temporaryDirectory()
  mkdirSync(`${prefix}/bin`)
  writeFileSync(`${prefix}/bin/node`, programOf(node))
  writeFileSync(`${prefix}/${node.license}`, '')
  const result = await attempt([process.execPath, `${ROOT}/src/build/package/inspect-node.mjs`, `${prefix}/bin/node`])
  expect(result).toEqual({ exitCode, stdout: expect.stringMatching(output), stderr: '' })
})
