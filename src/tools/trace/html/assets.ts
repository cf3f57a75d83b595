// The style sheet and the script of every page. A page shows all its content without the script.

/** The colours of writers are tints of the Okabe-Ito palette; text has a contrast of at least 4.5:1 on each. */
export const PAGE_STYLE = `
:root { color-scheme: light dark; --page: #fff; --text: #1b1f24; --dim: #545d68; --line: #d0d7de; --panel: #f6f8fa;
  --good: #005a8f; --bad: #a33c00; --mono: ui-monospace, "DejaVu Sans Mono", Menlo, Consolas, monospace }
@media screen and (prefers-color-scheme: dark) {
  :root { --page: #101418; --text: #eef2f6; --dim: #a5afba; --line: #39424c; --panel: #1a2027;
    --good: #7cc7f2; --bad: #ffb05c }
}
body { margin: 0 auto; padding: 1rem; max-width: 84rem; font: 0.94rem/1.5 system-ui, sans-serif;
  color: var(--text); background: var(--page); overflow-wrap: break-word }
h1 { margin: 0; font-size: 1.5rem }
h2 { display: inline; margin-right: 0.6rem; font-size: 1.05rem }
h3 { margin: 1.2rem 0 0.4rem; font-size: 1em }
p { margin: 0.5rem 0 }
header p, footer, th, .bytes pre { color: var(--dim) }
main > details, footer { padding: 0.7rem 0; border-top: 1px solid var(--line) }
h2 + b { display: inline-block }
summary { cursor: pointer }
:focus-visible { outline: 2px solid var(--good); outline-offset: 1px }
.good { color: var(--good) }
.bad { color: var(--bad) }
pre { margin: 0; padding: 0.7rem; font: 0.85rem/1.45 var(--mono); background: var(--panel); border-radius: 6px }
pre, .scroll { overflow-x: auto }
img { max-width: 100%; background: #fff; border-radius: 6px }
table { border-collapse: collapse; font-size: 0.85rem }
th, td { padding: 0.15rem 0.5rem; text-align: left; vertical-align: baseline; white-space: pre-wrap }
td { border-top: 1px solid var(--line) }
.frame { display: grid; grid-template-columns: minmax(0, 1fr); gap: 0 1.2rem; align-items: start }
.frame summary { margin-bottom: 3px; padding: 0.25rem 0.5rem; border-radius: 4px }
.frame small { margin-left: 0.5rem; font-style: italic }
.frame table { width: 100%; margin-bottom: 0.6rem; table-layout: fixed }
.frame th:nth-child(1) { width: 2.8rem }
.frame th:nth-child(2), .frame th:nth-child(3) { width: 20% }
.frame td:nth-child(odd) { font-family: var(--mono) }
.frame tr.on { background: var(--panel); box-shadow: inset 3px 0 var(--text) }
.bytes pre { font-size: min(0.85rem, 2.6vw); line-height: 1.7 }
.bytes p { font-size: 0.85rem }
.pointed { min-height: 3em; white-space: pre-line }
.legend span { display: inline-block; margin-bottom: 3px; padding: 0 0.4rem; border-radius: 4px }
i { margin: 0 -0.5ch; padding: 0.2em 0.5ch; font-style: normal; color: var(--text) }
i.wrong { font-weight: bold; text-decoration: underline wavy var(--bad) }
i.on { color: var(--page); background: var(--text) }
.link, .capture, .tun { background: #8888883a }
.node { background: #56b4e94a }
.vtep { background: #e69f0055 }
.sender { background: #009e7340 }
.router { background: #cc79a760 }
.application { background: #f0e44230 }
@media (min-width: 70rem) {
  .frame { grid-template-columns: 29rem minmax(0, 1fr) }
  .bytes { position: sticky; top: 0.5rem }
}
@media print { * { print-color-adjust: exact } pre { white-space: pre-wrap } }
`

/** Marks the bytes of the field under the pointer or the focus, and the fields of a byte; a click opens them. */
export const PAGE_SCRIPT = `
function point({ target, type }) {
  const frame = target.closest('.frame')
  if (!frame) return
  for (const marked of frame.querySelectorAll('.on')) marked.classList.remove('on')
  const cells = [...frame.querySelectorAll('i')]
  const cellsOf = ({ dataset }) => cells.slice(dataset.at).slice(0, dataset.length)
  const rows = [...frame.querySelectorAll('tr[data-at]')].filter((row) => cellsOf(row).includes(target))
  for (const field of [...rows, target.closest('[data-at]')].filter(Boolean)) {
    for (const element of [field, ...cellsOf(field)]) element.classList.add('on')
  }
  const line = (row) =>
    row.closest('details').querySelector('b').textContent + ' ' + row.cells[1].textContent + ': ' + row.cells[2].textContent
  frame.querySelector('.pointed').textContent = rows.map(line).join('\\n')
  if (type !== 'click' || rows.length === 0) return
  rows[0].closest('details').open = true
  rows[0].focus()
}
for (const type of ['mouseover', 'focusin', 'click']) document.body.addEventListener(type, point)
`
