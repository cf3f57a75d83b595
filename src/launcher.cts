#!/usr/bin/env node
// The entry point of `flannelette`: refuses an unsuitable Node or platform in one line, before modern syntax is parsed.
// CommonJS, and in syntax that Node of ten years ago can parse.
const OLDEST_NODE = [20, 19] as const
/** Values of `process.arch`. The structures that the dataplane hands to the kernel have 64-bit little-endian pointers. */
const ARCHITECTURES_OF_32_BITS = ['ia32', 'x32', 'arm', 'mips', 'mipsel', 'ppc', 's390']
const BIG_ENDIAN_ARCHITECTURES = ['s390x']

/** Returns the reason for which this Node on this platform cannot run the program; empty if it can. */
function refusal(version: string, platform: string, arch: string): string {
  if (platform !== 'linux') {
    return `this is ${platform}, and flannelette runs on Linux only; use a Linux machine, or the playground in a browser (in a clone: npm run playground:build)`
  }
  if (ARCHITECTURES_OF_32_BITS.indexOf(arch) >= 0) {
    return `this Node is a 32-bit program (${arch}), and flannelette needs 64-bit pointers for its system calls; use a 64-bit Node on a 64-bit kernel`
  }
  if (BIG_ENDIAN_ARCHITECTURES.indexOf(arch) >= 0) {
    return `this machine is big-endian (${arch}), and flannelette runs on little-endian machines only; use x86-64 or arm64`
  }
  const [major = 0, minor = 0] = version.split('.').map(Number)
  if (major > OLDEST_NODE[0] || (major === OLDEST_NODE[0] && minor >= OLDEST_NODE[1])) return ''
  return `Node ${version} is too old for flannelette; use Node ${OLDEST_NODE.join('.')} or newer, from https://nodejs.org/en/download`
}

function fail(why: string, exitCode: number): void {
  process.stderr.write(`flannelette: ${why}\n`)
  process.exitCode = exitCode
}

const refused = refusal(process.versions.node, process.platform, process.arch)
if (refused !== '') fail(refused, 2)
else {
  import('./main.ts')
    .then((program) => program.start())
    .catch((error: Error) => fail(`${error.message.split('\n')[0]}; install the package again`, 1))
}
