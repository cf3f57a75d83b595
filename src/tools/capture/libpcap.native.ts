// libpcap's filter compiler, through koffi. It needs no privilege.
import koffi from 'koffi'
import type { BpfProgram } from '../../../dataplane/wire/bpf.ts'

/** Upstream's name, and Debian's. */
const LIBRARY_NAMES = ['libpcap.so.1', 'libpcap.so.0.8']
/** Packets begin with an IPv4 or IPv6 header. */
const DLT_RAW = 12
const SNAP_BYTES = 262_144
export const OPTIMIZE = 1
export const PCAP_NETMASK_UNKNOWN = 0xffff_ffff

const BPF_INSN = koffi.struct({ code: 'uint16', jt: 'uint8', jf: 'uint8', k: 'uint32' })
export const BPF_PROGRAM = koffi.struct({ count: 'uint', instructions: 'void *' })

/** Returns the program for raw IP packets, libpcap's message if it refuses the expression, or null without libpcap. */
export function pcapCompile(expression: string): BpfProgram | string | null {
  const library = loadLibpcap()
  if (library === null) return null
  const compile = library.func('int pcap_compile(void *, void *, const char *, int, uint32_t)')
  const handle = library.func('void *pcap_open_dead(int, int)')(DLT_RAW, SNAP_BYTES)
  const program = Buffer.alloc(koffi.sizeof(BPF_PROGRAM))
  try {
    if (compile(handle, program, expression, OPTIMIZE, PCAP_NETMASK_UNKNOWN) !== 0) {
      return library.func('const char *pcap_geterr(void *)')(handle)
    }
    const { count, instructions } = koffi.decode(program, BPF_PROGRAM)
    const decoded: Record<'code' | 'jt' | 'jf' | 'k', number>[] = koffi.decode(instructions, BPF_INSN, count)
    library.func('void pcap_freecode(void *)')(program)
    return decoded.map(({ code, jt, jf, k }) => [code, jt, jf, k])
  } finally {
    library.func('void pcap_close(void *)')(handle)
  }
}

export function loadLibpcap(): ReturnType<typeof koffi.load> | null {
  for (const name of LIBRARY_NAMES) {
    try {
      return koffi.load(name)
    } catch {
      // The library is not installed under this name.
    }
  }
  return null
}
