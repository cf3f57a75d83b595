// Prints the platform of a Node runtime and the path of its license, a line each. If a package cannot carry that runtime,
// prints the reason and fails. Reads the file as elf(5) describes it, because a runtime for another platform cannot be run.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** What every host has, and debian/control depends on. */
const SYSTEM_LIBRARY = /^(ld-linux.*|lib(c|c\.musl-.*|m|dl|rt|pthread|gcc_s|stdc\+\+))\.so/
/** Debian's names, by `e_machine`. */
const ARCHITECTURES = { 62: 'amd64', 183: 'arm64' }
const ELFCLASS32 = 1
const PT_LOAD = 1
const PT_DYNAMIC = 2
const PT_INTERP = 3
const DT_NEEDED = 1
const DT_STRTAB = 5
const DYNAMIC_ENTRY_BYTES = 16

const wordAt = (file, offset) => Number(file.readBigUInt64LE(offset))
const stringAt = (file, offset) => file.toString('latin1', offset, file.indexOf(0, offset))

function readSegments(file) {
  const table = { offset: wordAt(file, 32), entryBytes: file.readUInt16LE(54), entries: file.readUInt16LE(56) }
  return Array.from({ length: table.entries }, (_, index) => {
    const entry = table.offset + index * table.entryBytes
    return {
      type: file.readUInt32LE(entry),
      offset: wordAt(file, entry + 8),
      address: wordAt(file, entry + 16),
      bytes: wordAt(file, entry + 32),
    }
  })
}

function readLibraries(file, segments) {
  const dynamic = segments.find(({ type }) => type === PT_DYNAMIC)
  if (dynamic === undefined) return []
  const entries = Array.from({ length: dynamic.bytes / DYNAMIC_ENTRY_BYTES }, (_, index) => {
    const entry = dynamic.offset + index * DYNAMIC_ENTRY_BYTES
    return { tag: wordAt(file, entry), value: wordAt(file, entry + 8) }
  })
  const namesAddress = entries.find(({ tag }) => tag === DT_STRTAB).value
  const segment = segments.findLast(({ type, address }) => type === PT_LOAD && address <= namesAddress)
  const names = segment.offset + namesAddress - segment.address
  return entries.filter(({ tag }) => tag === DT_NEEDED).map(({ value }) => stringAt(file, names + value))
}

function inspect(runtime) {
  const file = readFileSync(runtime)
  if (file.toString('latin1', 0, 4) !== '\x7fELF') throw new Error('it is not a program for Linux')
  if (file[4] === ELFCLASS32) {
    throw new Error('it is a 32-bit program, and flannelette needs 64-bit pointers for its system calls')
  }
  const architecture = ARCHITECTURES[file.readUInt16LE(18)]
  if (architecture === undefined) throw new Error('it is not a program for amd64 or arm64')

  const segments = readSegments(file)
  const libraries = readLibraries(file, segments).filter((library) => !SYSTEM_LIBRARY.test(library))
  if (libraries.length > 0) throw new Error(`it needs libraries that a host may lack: ${libraries.join(' ')}`)

  const prefix = join(runtime, '../..')
  const license = [`${prefix}/LICENSE`, `${prefix}/share/doc/nodejs/copyright`].find((path) => existsSync(path))
  if (license === undefined) throw new Error(`its license is not in ${prefix}`)

  const isMusl = segments.some(({ type, offset }) => type === PT_INTERP && stringAt(file, offset).includes('ld-musl-'))
  return { platform: isMusl ? `${architecture}-musl` : architecture, license }
}

try {
  const { platform, license } = inspect(process.argv[2])
  process.stdout.write(`${platform}\n${license}\n`)
} catch (error) {
  process.stdout.write(`a package cannot carry ${process.argv[2]}: ${error.message}\n`)
  process.exitCode = 1
}
