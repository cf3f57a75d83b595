// The table of programs in src/host/programs.ts holds what the sources and the installed scripts run, and nothing else.
import { expect, test } from 'vitest'
import { PROGRAMS } from '../src/host/programs.ts'
import { projectFiles, textOf } from './support/rules/source-tree.ts'

const SOURCES = projectFiles().filter(({ path }) =>
  /^src\/(?!tools\/web\/|learn\/(playground|simulation)\/|build\/|host\/programs\.ts).*\.ts$/.test(path),
)
/** The scripts that run on a node. Those of the build may use any program of Debian. */
const SCRIPTS = [
  'flannelette.sh',
  'install.sh',
  'service.sh',
  'uninstall.sh',
  'debian/preinst',
  'debian/postinst',
  'debian/postrm',
  'debian/prerm',
  'systemd/flannelette-unit',
  'image-launcher.sh',
].map((name) => `src/build/package/${name}`)
const UNIT = 'src/build/package/systemd/flannelette.service'

/** Where TypeScript names a program: first in a call that runs or looks for it, or in a list of arguments. */
const CALLS = [
  /\b(?:run|attempt|runProgram|spawn|spawnSync|endingWithParent|withOwnNamespaces)\(\s*\[?\s*'(?:\/bin\/)?([\w-]+)'/g,
  /\b(?:isInstalled\w*|MissingProgramError|requireProgram)\('([\w-]+)'/g,
  /\b(?:argv|command|enter)(?: =|:) \[\s*(?:\.\.\.\[)?'([\w-]+)'/g,
  /\b(?:inNamespace|startInNamespace|askManager)\([^,()]+, \['([\w-]+)'/g,
]
/** The name of a constant that holds a script for `sh -c`. */
const SCRIPT_NAME = /sh', '-c', ([A-Z_]+|script)\b/g

const OF_THE_SHELL = new Set(
  `break case cd command continue do done echo elif else esac exec exit export false fi for if kill local printf pwd read
  return set shift test then trap true umask until wait while`.split(/\s+/),
)

/** Returns the first words of the commands of a script, other than those of the shell and the script's own functions. */
function programsOfScript(script: string): string[] {
  const functions = [...script.matchAll(/^(\w+)\(\)/gm)].map(([, name]) => name)
  const commands = script
    .replace(/(^|\s)#.*$/gm, '')
    .replaceAll('\\\n', ' ')
    // Arithmetic names variables.
    .replace(/\$\(\(.*?\)\)/g, '_')
    // Of quoted text only the substituted commands stay.
    .replace(/'[^']*'|"(?:\$\([^()]*\)|\\.|[^"\\])*"/g, (quoted) => {
      const substituted = quoted.startsWith('"') ? (quoted.match(/\$\([^()]*\)/g) ?? []) : []
      return `_${substituted.join('_')}`
    })
    // The patterns of `case`.
    .replace(/(^|\bin |;;)[ \t]*[^\s()][^\n()$;]*\)(?!\s*[{(]\s)/gm, '$1;')
  const start =
    /(?:^|[|;&({!]|\b(?:if|elif|then|else|while|do|exec) )[ \t]*(?:\w+=[^\s(]* +)*(?=([a-z][\w-]*)(?:[\s;)]|$))/gm
  const words = [...commands.matchAll(start)].map(([, word]) => word!)
  return words.filter((word) => !OF_THE_SHELL.has(word) && !functions.includes(word))
}

function programsOfSource(text: string): string[] {
  const named = CALLS.flatMap((call) => [...text.matchAll(call)].map(([, name]) => name!))
  const scripts = [...text.matchAll(SCRIPT_NAME)].flatMap(([, name]) => {
    return new RegExp(`const ${name} =\\s+(['\`])([^]*?)\\1`).exec(text)?.[2] ?? []
  })
  return [...named, ...scripts.flatMap((script) => programsOfScript(script.replace(/\$\{[A-Z_]+\}/g, '_')))]
}

function programsOfUnit(unit: string): string[] {
  return [...unit.matchAll(/^Exec\w+=[-+]*\S*\/(\w+)/gm)].map(([, program]) => program!)
}

test('the reader of scripts finds commands in pipes, conditions, cases and substitutions', () => {
  const script = `own() { getent passwd; } # not tar
    case $1 in
      remove | purge) ! own || A=1 install -D "$(realpath x)" 'a; b' ;;
    esac
    if xargs <x | sort -V; then exec tac; fi`
  expect(programsOfScript(script)).toEqual(['getent', 'install', 'realpath', 'xargs', 'sort', 'tac'])
})

const USES = [
  ...SOURCES.flatMap(({ path, text }) => programsOfSource(text).map((program) => ({ path, program }))),
  ...SCRIPTS.flatMap((path) => programsOfScript(textOf(path)).map((program) => ({ path, program }))),
  ...programsOfUnit(textOf(UNIT)).map((program) => ({ path: UNIT, program })),
]

test('each program that is run has a row in src/host/programs.ts', () => {
  expect(USES.filter(({ program }) => program !== 'flannelette' && !PROGRAMS.has(program))).toEqual([])
})

test('each program of the table is run, or is named in a source that chooses among several', () => {
  const isUsed = (name: string) =>
    USES.some(({ program }) => program === name) ||
    SOURCES.some(({ text }) => new RegExp(`['\`]${name}['\` ]`).test(text))
  // The firewall joins these names from their parts.
  const unused = [...PROGRAMS.keys()].filter((name) => !isUsed(name) && !/^ip6?tables-/.test(name))
  expect(unused).toEqual([])
})
