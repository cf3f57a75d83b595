// Captures on all devices of a network namespace with libpcap. The library itself writes the packets into memory in the
// pcap format, so there is one native call for hundreds of packets, and no system call for any of them.
import koffi from 'koffi'
import { withinNamespace } from '../../host/network-namespace.native.ts'
import { BPF_PROGRAM, loadLibpcap, OPTIMIZE, PCAP_NETMASK_UNKNOWN } from '../capture/libpcap.native.ts'

export interface PcapCaptureOptions {
  /** The path of the network namespace; `undefined` for that of this process. */
  readonly netns: string | undefined
  /** An expression of pcap-filter(7). */
  readonly filter: string
  readonly snapBytes: number
  readonly bufferBytes: number
  /** The kernel hands over a block of packets when it is full, or after about this time. */
  readonly blockTimeoutMs: number
}

const DLT_LINUX_SLL2 = 276
const PCAP_ERRBUF_SIZE = 256
const PACKETS_OF_READ = 500
/** More than the header of a record and that of the file together. */
const RECORD_OVERHEAD_BYTES = 64

function bindLibpcap() {
  const library = loadLibpcap()
  if (library === null) throw new Error('libpcap is not installed')
  return {
    create: library.func('void *pcap_create(const char *, void *)'),
    setSnaplen: library.func('int pcap_set_snaplen(void *, int)'),
    setTimeout: library.func('int pcap_set_timeout(void *, int)'),
    setBufferSize: library.func('int pcap_set_buffer_size(void *, int)'),
    activate: library.func('int pcap_activate(void *)'),
    setDatalink: library.func('int pcap_set_datalink(void *, int)'),
    setNonblock: library.func('int pcap_setnonblock(void *, int, void *)'),
    compile: library.func('int pcap_compile(void *, void *, const char *, int, uint32_t)'),
    setFilter: library.func('int pcap_setfilter(void *, void *)'),
    freeCode: library.func('void pcap_freecode(void *)'),
    dispatch: library.func('int pcap_dispatch(void *, int, void *, void *)'),
    stats: library.func('int pcap_stats(void *, void *)'),
    getError: library.func('const char *pcap_geterr(void *)'),
    close: library.func('void pcap_close(void *)'),
    dump: library.symbol('pcap_dump'),
    dumpOpen: library.func('void *pcap_dump_fopen(void *, void *)'),
    dumpFlush: library.func('int pcap_dump_flush(void *)'),
    dumpTell: library.func('long pcap_dump_ftell(void *)'),
    dumpClose: library.func('void pcap_dump_close(void *)'),
    // dlsym(3) also searches the C library on which libpcap depends.
    fmemopen: library.func('void *fmemopen(void *, size_t, const char *)'),
    rewind: library.func('void rewind(void *)'),
  }
}

export class PcapCapture {
  readonly #pcap = bindLibpcap()
  readonly #handle: unknown
  /** The bytes of `#file`. They lie outside V8's heap, and so never move. */
  readonly #memory: Buffer
  readonly #file: unknown
  readonly #dumper: unknown

  /** Needs CAP_NET_RAW, and CAP_SYS_ADMIN for another namespace. @throws Error */
  constructor(options: PcapCaptureOptions) {
    const pcap = this.#pcap
    this.#handle = opened('pcap_create', pcap.create('any', Buffer.alloc(PCAP_ERRBUF_SIZE)))
    try {
      this.#activate(options)
      this.#setFilter(options.filter)
      this.#memory = Buffer.alloc(PACKETS_OF_READ * (options.snapBytes + RECORD_OVERHEAD_BYTES))
      this.#file = opened('fmemopen', pcap.fmemopen(this.#memory, this.#memory.length, 'w'))
      this.#dumper = opened('pcap_dump_fopen', pcap.dumpOpen(this.#handle, this.#file))
    } catch (error) {
      pcap.close(this.#handle)
      throw error
    }
  }

  /** Returns the next records of a pcap file, valid until the next call; `null` if none wait. Never blocks. @throws Error */
  read(): Uint8Array | null {
    const pcap = this.#pcap
    this.#check(pcap.dispatch(this.#handle, PACKETS_OF_READ, pcap.dump, this.#dumper))
    pcap.dumpFlush(this.#dumper)
    const length = Number(pcap.dumpTell(this.#dumper))
    pcap.rewind(this.#file)
    return length > 0 ? this.#memory.subarray(0, length) : null
  }

  /** Returns how many packets have found the buffer full. @throws Error */
  countDropped(): number {
    const stats = new Uint32Array(3)
    this.#check(this.#pcap.stats(this.#handle, stats))
    const [_received, dropped] = stats
    return dropped!
  }

  /** Must be the last call. */
  close(): void {
    this.#pcap.dumpClose(this.#dumper)
    this.#pcap.close(this.#handle)
  }

  #activate({ netns, snapBytes, bufferBytes, blockTimeoutMs }: PcapCaptureOptions): void {
    const pcap = this.#pcap
    pcap.setSnaplen(this.#handle, snapBytes)
    pcap.setTimeout(this.#handle, blockTimeoutMs)
    pcap.setBufferSize(this.#handle, bufferBytes)
    const activate = (): number => pcap.activate(this.#handle)
    this.#check(netns === undefined ? activate() : withinNamespace(netns, activate))
    // Before version 1.10, libpcap refuses this and keeps the header that does not name the device.
    pcap.setDatalink(this.#handle, DLT_LINUX_SLL2)
    this.#check(pcap.setNonblock(this.#handle, 1, Buffer.alloc(PCAP_ERRBUF_SIZE)))
  }

  #setFilter(filter: string): void {
    const program = Buffer.alloc(koffi.sizeof(BPF_PROGRAM))
    this.#check(this.#pcap.compile(this.#handle, program, filter, OPTIMIZE, PCAP_NETMASK_UNKNOWN))
    const result = this.#pcap.setFilter(this.#handle, program)
    this.#pcap.freeCode(program)
    this.#check(result)
  }

  #check(result: number): void {
    if (result < 0) throw new Error(`libpcap failed: ${this.#pcap.getError(this.#handle)}`)
  }
}

function opened(call: string, pointer: unknown): unknown {
  if (pointer === null) throw new Error(`${call} failed`)
  return pointer
}
