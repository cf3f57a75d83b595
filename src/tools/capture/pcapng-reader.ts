// Reads the blocks of pcapng. Each section has its byte order and its interfaces; blocks of other types are skipped.
import { type CapturedPacket, type CaptureFormat, DamagedRecord, FieldReader, NS_PER_SECOND } from './capture-format.ts'
import {
  BLOCK_FRAME_BYTES,
  BLOCK_TYPE,
  BYTE_ORDER_MAGIC,
  FLAG_DIRECTIONS,
  NUMBERED_BLOCK_TYPES,
  OPTION_CODE,
  PCAPNG_MAJOR_VERSION,
  paddingAfter,
} from './pcapng-blocks.ts'

interface DescribedInterface {
  readonly linkType: number
  /** Infinity without a limit. */
  readonly snapBytes: number
  readonly name: string | null
  readonly ticksPerSecond: bigint
  readonly offsetSeconds: bigint
}

/** The values of each option code, in the order of the file. */
type BlockOptions = ReadonlyMap<number, readonly FieldReader[]>

const BLOCK_LENGTH_AT = 4
const BYTE_ORDER_AT = 8
const NO_OPTIONS: BlockOptions = new Map()
const MICROSECONDS = 6
/** The bit of `if_tsresol` that makes the rest an exponent of 2, not of 10. */
const BINARY_RESOLUTION = 0x80
const UTF8 = new TextDecoder()

export class PcapngReader implements CaptureFormat {
  #littleEndian = true
  #interfaces: DescribedInterface[] = []
  #names: CapturedPacket['names']
  /** Blocks so far that have a number and no packet. */
  #numberedBlocks = 0

  /** Returns a reader if the first four bytes begin a section. */
  static forMagic(start: Uint8Array): PcapngReader | null {
    return FieldReader.of(start).uint32() === BLOCK_TYPE.sectionHeader ? new PcapngReader() : null
  }

  recordBytes(start: FieldReader): number {
    if (start.bytesLeft < BLOCK_FRAME_BYTES) return BLOCK_FRAME_BYTES
    // The type of a section header reads the same in both byte orders; its length does not.
    if (start.peekUint32(0, true) === BLOCK_TYPE.sectionHeader)
      this.#littleEndian = start.peekUint32(BYTE_ORDER_AT, true) === BYTE_ORDER_MAGIC
    const length = start.peekUint32(BLOCK_LENGTH_AT, this.#littleEndian)
    if (length < BLOCK_FRAME_BYTES || paddingAfter(length) > 0) throw new DamagedRecord(`a block of ${length} bytes`)
    return length
  }

  read(block: FieldReader, position: number): CapturedPacket | null {
    const number = position + this.#numberedBlocks
    const length = block.bytesLeft
    block.littleEndian = this.#littleEndian
    const type = block.uint32()
    const body = block.part(block.uint32() - BLOCK_FRAME_BYTES)
    if (block.uint32() !== length) throw new DamagedRecord('a block whose two length fields differ')
    switch (type) {
      case BLOCK_TYPE.sectionHeader:
        this.#beginSection(body)
        return null
      case BLOCK_TYPE.interfaceDescription:
        this.#addInterface(body)
        return null
      case BLOCK_TYPE.nameResolution:
        this.#names = namesIn(this.#options(body))
        return null
      case BLOCK_TYPE.enhancedPacket:
        return this.#packet(this.#interface(body.uint32()), body, number)
      case BLOCK_TYPE.obsoletePacket:
        return this.#packet(this.#interface(body.uint16()), body.skip(2), number)
      case BLOCK_TYPE.simplePacket:
        return simplePacket(this.#interface(0), body, number)
      default:
        if (NUMBERED_BLOCK_TYPES.includes(type)) this.#numberedBlocks += 1
        return null
    }
  }

  #beginSection(body: FieldReader): void {
    if (body.uint32() !== BYTE_ORDER_MAGIC) throw new DamagedRecord('a section without a byte order')
    const version = body.uint16()
    if (version !== PCAPNG_MAJOR_VERSION) throw new DamagedRecord(`a section of version ${version}`)
    this.#interfaces = []
    this.#names = undefined
  }

  #addInterface(body: FieldReader): void {
    const linkType = body.uint16()
    const snapBytes = body.skip(2).uint32() || Number.POSITIVE_INFINITY
    const options = this.#options(body)
    const resolution = sized(options, OPTION_CODE.ifTsResol, 1)?.uint8() ?? MICROSECONDS
    this.#interfaces.push({
      linkType,
      snapBytes,
      name: texts(options, OPTION_CODE.ifName)[0] ?? null,
      ticksPerSecond: (resolution & BINARY_RESOLUTION ? 2n : 10n) ** BigInt(resolution & ~BINARY_RESOLUTION),
      offsetSeconds: BigInt.asIntN(64, sized(options, OPTION_CODE.ifTsOffset, 8)?.uint64() ?? 0n),
    })
  }

  #interface(index: number): DescribedInterface {
    const found = this.#interfaces[index]
    if (found === undefined) throw new DamagedRecord(`a packet of interface ${index}, which is not described`)
    return found
  }

  #packet(source: DescribedInterface, body: FieldReader, number: number): CapturedPacket {
    const ticks = (BigInt(body.uint32()) << 32n) | BigInt(body.uint32())
    const capturedLength = body.uint32()
    const wireLength = Math.max(body.uint32(), capturedLength)
    const bytes = body.bytes(capturedLength)
    const options = this.#options(body.skip(paddingAfter(capturedLength)))
    return {
      number,
      timeNs: (ticks * NS_PER_SECOND) / source.ticksPerSecond + source.offsetSeconds * NS_PER_SECOND,
      linkType: source.linkType,
      bytes,
      wireLength,
      interfaceName: source.name,
      direction: FLAG_DIRECTIONS[(sized(options, OPTION_CODE.epbFlags, 4)?.uint32() ?? 0) & 3] ?? null,
      comments: texts(options, OPTION_CODE.comment),
      names: this.#names,
      ...(sized(options, OPTION_CODE.epbDropCount, 8)?.uint64() ? { followsGap: true } : {}),
    }
  }

  #options(body: FieldReader): BlockOptions {
    if (body.bytesLeft === 0) return NO_OPTIONS
    const options = new Map<number, FieldReader[]>()
    while (body.bytesLeft > 0) {
      const code = body.uint16()
      if (code === OPTION_CODE.endOfOptions) break
      const value = body.part(body.uint16())
      body.skip(paddingAfter(value.bytesLeft))
      const values = options.get(code) ?? []
      values.push(value)
      options.set(code, values)
    }
    return options
  }
}

function simplePacket(source: DescribedInterface, body: FieldReader, number: number): CapturedPacket {
  const wireLength = body.uint32()
  return {
    number,
    timeNs: null,
    linkType: source.linkType,
    bytes: body.bytes(Math.min(wireLength, source.snapBytes)),
    wireLength,
    interfaceName: source.name,
    direction: null,
    comments: [],
  }
}

/** The records of a name resolution block have the form of options: an address, then names that end with a zero. */
function namesIn(records: BlockOptions): CapturedPacket['names'] {
  const entries = (code: number, addressBytes: number, parse: (hex: string) => number | bigint) =>
    (records.get(code) ?? [])
      .filter(({ bytesLeft }) => bytesLeft > addressBytes)
      .map((record) => [parse(`0x${Buffer.from(record.bytes(addressBytes)).toString('hex')}`), textIn(record)] as const)
  return new Map([...entries(OPTION_CODE.nrbRecordIpv4, 4, Number), ...entries(OPTION_CODE.nrbRecordIpv6, 16, BigInt)])
}

/** Ignores an option of another size, so that it does not cost the packet. */
function sized(options: BlockOptions, code: number, bytes: number): FieldReader | undefined {
  return options.get(code)?.find((value) => value.bytesLeft === bytes)
}

function texts(options: BlockOptions, code: number): string[] {
  return (options.get(code) ?? []).map(textIn)
}

/** Some programs count a terminating zero as part of the text. */
function textIn(value: FieldReader): string {
  return UTF8.decode(value.bytes(value.bytesLeft)).split('\0', 1).join('')
}
