// Hosts on their underlay, and the packet beside the box that it is in.

import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { Box } from './box.ts'
import { PartBoxes } from './part-box.tsx'

interface NetworkProps {
  /** One `HostPicture` each. */
  readonly hosts: readonly ComponentChildren[]
  readonly underlay: readonly Box[]
  /** A `PacketLane`, and an element of the class `picture-foot`. */
  readonly children: ComponentChildren
}

export function NetworkPicture({ hosts, underlay, children }: NetworkProps) {
  return (
    <div class="picture" data-crowded={hosts.length > 2}>
      <div class="picture-hosts">{hosts}</div>
      <div class="picture-underlay">
        <PartBoxes boxes={underlay} />
      </div>
      {children}
    </div>
  )
}

/** Stands between the hosts, as high as the box that the packet is in. */
export function PacketLane({ caption, children }: { caption: string; children: ComponentChildren }) {
  const lane = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    const element = lane.current!
    const box = element.parentElement!.querySelector('[data-here=true]')?.getBoundingClientRect()
    if (box === undefined) return
    const { top, height } = element.getBoundingClientRect()
    const share = (box.top + box.height / 2 - top) / height
    element.style.setProperty('--depth', `${Math.max(0, Math.min(share, 1))}`)
  })
  return (
    <div ref={lane} class="picture-lane column">
      <figure class="picture-packet">
        <figcaption>{caption}</figcaption>
        {children}
      </figure>
    </div>
  )
}
