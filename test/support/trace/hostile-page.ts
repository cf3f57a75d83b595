// A page with every kind of block, whose texts try to run a script and to load an image.
import type { Page } from '../../../src/tools/trace/html/page.ts'
import { goldenFrame } from '../wire/golden-frames.ts'

export const ATTACK = `"'></title></pre><script>console.error(1)</script><img src="http://127.0.0.1:9/">&amp;`

export const HOSTILE_PAGE: Page = {
  title: ATTACK,
  about: ATTACK,
  sections: [
    {
      heading: ATTACK,
      verdict: { good: false, text: ATTACK },
      blocks: [
        { kind: 'text', text: ATTACK },
        { kind: 'lines', caption: ATTACK, text: `${ATTACK}\n\u202e` },
        { kind: 'table', caption: ATTACK, columns: [ATTACK], rows: [[ATTACK]] },
        { kind: 'bytes', caption: ATTACK, frame: { bytes: goldenFrame('vxlan-ipv6/tcp-syn'), first: 'ethernet' } },
        {
          kind: 'image',
          caption: ATTACK,
          svg: '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><script>console.error(2)</script></svg>',
        },
      ],
    },
  ],
}
