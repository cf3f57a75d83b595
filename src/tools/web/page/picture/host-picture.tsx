// One host, from its pods down to its network card. Every view that shows a host draws it with this.
import './boxes.css'
import './picture.css'
import type { ComponentChildren } from 'preact'
import type { HostBoxes } from './box.ts'
import { BrokenMark, PartBoxes } from './part-box.tsx'

interface HostProps {
  readonly plan: HostBoxes
  /** Stands beside the name. */
  readonly badge?: ComponentChildren
  /** `apart` draws no wire between the parts. `folded` puts the whole host on one line. */
  readonly shape?: 'wired' | 'apart' | 'folded'
  /** Further boxes, below those of the plan. */
  readonly children?: ComponentChildren
}

export function HostPicture({ plan: { name, pods, parts }, badge, shape = 'wired', children }: HostProps) {
  return (
    // biome-ignore lint/a11y/useSemanticElements: a host is no form, and Backends has three hosts of the same name
    <div class="picture-host column" role="group" aria-label={name} data-shape={shape}>
      <p class="picture-host-name split-row">
        <b>{name}</b>
        {badge}
      </p>
      <BrokenMark id={name} />
      {pods.length > 0 && (
        <div class="picture-pods row">
          {pods.map((boxes) => (
            <div key={boxes[0]!.id}>
              <PartBoxes boxes={boxes} />
            </div>
          ))}
        </div>
      )}
      <div class="picture-parts column">
        <PartBoxes boxes={parts} />
        {children}
      </div>
    </div>
  )
}
