// Loads the build in the folder of the first argument, and prints its commands, flags, variables and package exports, one
// fact per line. A separate process, because each build has its own modules and packages.
import { readFileSync } from 'node:fs'

const root = process.argv[2]
/** Also lists what the help hides, and the forms in which an optional argument was required: neither change breaks a caller. */
const listsAccepted = process.argv[3] === '--accepted'
const load = (path) => import(`${root}/${path}`)
const { FLAGS, variablesOf } = await load('dist/src/config/flag-table.js')
const facts = []

/** The help of some commands says that they take all flags of `run`, and lists only a few. */
const isShown = ({ hidden, long }) => !hidden || long === '--json' || FLAGS.some(({ name }) => long === `--${name}`)

function listCommand(command, words) {
  const required = command.registeredArguments.filter((argument) => argument.required).length
  const most = listsAccepted ? command.registeredArguments.length : required
  for (let count = required; count <= most; count++) facts.push(`command ${words} with ${count} required arguments`)
  const options = listsAccepted ? command.options : command.options.filter(isShown)
  for (const { short, long, required: takesValue, argChoices = [] } of options) {
    for (const flag of [short, long].filter(Boolean)) facts.push(`flag ${words} ${flag}${takesValue ? ' VALUE' : ''}`)
    for (const choice of argChoices) facts.push(`choice ${words} ${long} ${choice}`)
  }
  const commands = listsAccepted ? command.commands : command.commands.filter(({ _hidden }) => !_hidden)
  for (const below of commands) listCommand(below, `${words} ${below.name()}`)
}

const { program } = await load('dist/src/main.js')
const ignore = () => {}
listCommand(await program({ out: ignore, err: ignore }, ignore), 'flannelette')

for (const flag of FLAGS) {
  facts.push(...variablesOf(flag).map((name) => `variable ${name}`))
  if (flag.default) facts.push(`default --${flag.name} ${flag.default}`)
  for (const choice of flag.choices ?? []) facts.push(`choice --${flag.name} ${choice}`)
}

const { EXIT } = await load('dist/src/base/errors.js')
for (const [name, code] of Object.entries(EXIT)) facts.push(`exit-code ${name} ${code}`)

const { DROP_REASON_NAMES } = await load('dist/dataplane/index.js')
facts.push(...DROP_REASON_NAMES.map((name) => `drop-reason ${name}`))

const { exports = {} } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))
for (const [entry, { default: path }] of Object.entries(exports)) {
  for (const [name, value] of Object.entries(path === undefined ? {} : await load(path))) {
    facts.push(`export ${entry} ${name} ${typeof value}`)
    const isNamespace = value?.[Symbol.toStringTag] === 'Module'
    for (const member of isNamespace ? Object.keys(value) : []) facts.push(`export ${entry} ${name}.${member}`)
  }
}

process.stdout.write(facts.join('\n'))
