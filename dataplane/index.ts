// The public interface of the dataplane as a library: all parts that need no privilege. linux.ts opens devices and
// sockets of Linux. Loading this file loads no native code. README.md shows how to use it.

export { EMSGSIZE, isRefusedShape, packetErrnoName, reasonForSendErrno, reasonForWriteErrno } from './driver/errno.ts'
export type { PacketDevice } from './driver/packet-device.ts'
export type { ReceiveSlots } from './driver/receive-slots.ts'
export type { SendBatch } from './driver/send-batch.ts'
export type { SocketAddresses } from './driver/socket-addresses.ts'
export type { CompletedSend, UnderlayPaths, UnderlaySocket } from './driver/underlay-socket.ts'
export { DROP_REASON_NAMES, DROP_REASONS, type DropReason } from './drop-reason.ts'
export { encapsulationOf } from './encap/choose.ts'
export type { Encapsulation } from './encap/encapsulation.ts'
export { outerIpipPacket, outerPacket } from './encap/outer-packet.ts'
export { IPV4_OVERHEAD_BYTES, IPV6_OVERHEAD_BYTES, TUNNEL_HEADERS, type TunnelName } from './encap/overhead.ts'
export { UdpEncapsulation } from './encap/udp.ts'
export { VxlanEncapsulation } from './encap/vxlan.ts'
export { type CounterName, Counters } from './engine/accounting/counters.ts'
export { activityMemory, mergeTraffic, type PeerTraffic, sumTraffic } from './engine/accounting/peer-activity.ts'
export { ENGINE_MEMORY_BYTES, Engine } from './engine/engine.ts'
export { DropLogReader, dropLogMemory } from './engine/flight-recorder/drop-log.ts'
export { decodeDrops } from './engine/flight-recorder/drop-steps.ts'
export type { EngineOptions } from './engine/options.ts'
export { Ipv6PeerAddresses, type PeerAddresses } from './engine/source-check/peer-addresses.ts'
export {
  MAX_REJECTED_SOURCES,
  type RejectedSource,
  type RejectedSources,
} from './engine/source-check/rejected-sources.ts'
export { encodeForwardingTable, ForwardingTable, formatEntry } from './forwarding/forwarding-table.ts'
export { PeerIds } from './forwarding/peer-ids.ts'
export type {
  AdmittedSource,
  ForwardingEntry,
  RemoteVtep,
  TableAdditions,
  UnderlayAddress,
} from './forwarding/remote-vtep.ts'
export { gather, MemoryDevice, type WriteListener } from './io/memory/memory-device.ts'
export { type MemorySocket, type MemorySocketOptions, MemoryUnderlay } from './io/memory/memory-socket.ts'
export { hasWasmSimd } from './memory/kernels.ts'
export { type AddressOf, PacketMemory } from './memory/packet-memory.ts'
export {
  type DataplaneSettings,
  DEFAULT_BACKLOG_BYTES,
  DEFAULT_DATAPLANE_SETTINGS,
  DEFAULT_ENGINE_SETTINGS,
  type EngineSettings,
  type OperatorSettings,
  type OuterDf,
  type RawPorts,
  SENDER_PORTS,
  type SourceCheckMode,
  type UdpGsoMode,
  type WorkerDriver,
} from './settings.ts'
export {
  type ChecksumVerdict,
  type Direction,
  type RecordedStep,
  type Selection,
  SKIP_FLOW,
  SKIP_PACKET,
  STEPS,
  type Step,
  type StepKind,
  type StepSink,
  TRACE_FLOW,
  TRACE_PACKET,
} from './step.ts'
export type { TakenRecords } from './trace/record-ring.ts'
export type { RecordingOptions } from './trace/ring-sink.ts'
export { decodeSteps, stepBytes } from './trace/step-record.ts'
export {
  formatAddress,
  formatIpv4,
  formatIpv6,
  formatMac,
  parseIpAddress,
  parseIpv4,
  parseIpv6,
  parseMac,
} from './wire/address.ts'
export { type BpfInstruction, type BpfMatcher, type BpfProgram, bpfMatcher, isBpfProgram } from './wire/bpf.ts'
export { type FieldNote, hexOf } from './wire/field.ts'
export * as icmpv4 from './wire/icmpv4.ts'
export { finish as finishChecksum, isPartialChecksum, sumPseudoHeader, sumWords } from './wire/internet-checksum.ts'
export * as ipv4 from './wire/ipv4.ts'
export { LEAST_MTU_BYTES as LEAST_IPV4_MTU_BYTES } from './wire/ipv4.ts'
export { LEAST_MTU_BYTES as LEAST_IPV6_MTU_BYTES } from './wire/ipv6.ts'
export { describeLayers, hexDump, type Layer, VXLAN_PORT } from './wire/layers.ts'
export {
  containsAddress,
  containsPrefix,
  formatPrefix,
  type Ipv4Prefix,
  type Ipv6Prefix,
  isUnicast,
  lastAddress,
  maskOf,
  NON_UNICAST_IPV6_PREFIXES,
  NON_UNICAST_PREFIXES,
  overlaps,
  type Prefix,
  parseIpPrefix,
  parseIpv6Prefix,
  parsePrefix,
  prefixAround,
  prefixBehind,
  samePrefix,
} from './wire/prefix.ts'
export * as tcp from './wire/tcp.ts'
export * as udp from './wire/udp.ts'
export { gsoTypeName, HEADER_LEN as VIRTIO_NET_BYTES } from './wire/virtio-net.ts'
export * as wireguard from './wire/wireguard.ts'
export type { DataplaneWorker } from './worker/dataplane-worker.ts'
export type { WorkerReport } from './worker/messages.ts'
export { monotonicClock } from './worker/monotonic-clock.ts'
export { WorkerGroup, type WorkerGroupOptions, type WorkerQueue } from './worker/worker-group.ts'
export type { Recording, WorkerTraces } from './worker/worker-traces.ts'
