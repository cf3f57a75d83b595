// The choice of a language, and what the type of a table cannot check.
import { expect, it } from 'vitest'
import { DEFAULT_SCENARIO } from '../../../../../src/learn/simulation/scenario.ts'
import { Simulation } from '../../../../../src/learn/simulation/simulation.ts'
import { stagesOf } from '../../../../../src/tools/trace/view/stages.ts'
import { chooseLanguage, LANGUAGES } from '../../../../../src/tools/web/texts/languages.ts'
import { withFallback } from '../../../../../src/tools/web/texts/translation.ts'
import { conclusionOf } from '../../../../../src/tools/why/wording.ts'
import { rounds } from '../../../../support/seed.ts'
import { randomScenario } from '../../../../support/simulation/random-scenario.ts'

/** Names that Chinese articles leave in English. */
const KEPT = ['VTEP MAC', 'veth pair']

function stringsOf(table: unknown, path = ''): [path: string, text: string][] {
  if (typeof table === 'string') return [[path, table]]
  return Object.entries(table as object).flatMap(([key, value]) => stringsOf(value, `${path}/${key}`))
}

it.each([
  [['zh-CN', 'en'], 'zh'],
  [['', 'de', 'ZH-Hant-TW'], 'zh'],
  [['en', 'zh-CN'], 'en'],
  [['constructor', 'fr'], 'en'],
])('chooses for %j the language %s', (tags, language) => {
  expect(chooseLanguage(tags)).toBe(language)
})

it('has Chinese for each English phrase, with the same code between backticks', () => {
  const chinese = new Map(stringsOf(LANGUAGES.zh.texts))
  const phrases = stringsOf(LANGUAGES.en.texts).filter(([, text]) => /\w \w/.test(text) && !KEPT.includes(text))
  const codeIn = (text: string) => [...new Set(text.match(/`[^`]*`/g))].sort()
  expect(phrases.length).toBeGreaterThan(200)
  for (const [path, english] of phrases) {
    expect.soft(chinese.get(path), path).toMatch(/\p{Script=Han}/u)
    expect.soft(codeIn(chinese.get(path)!), path).toEqual(codeIn(english))
  }
})

it('tells outcomes, faults, steps and the answers of why in Chinese, whatever happens', () => {
  const { texts } = LANGUAGES.zh
  const simulation = Object.assign(new Simulation(DEFAULT_SCENARIO), { texts })
  const told: string[] = []
  for (let seed = 0; seed < rounds(40); seed++) {
    const scenario = randomScenario(seed)
    simulation.load(scenario, 0)
    for (const action of scenario.actions) {
      told.push(simulation.apply(action).text, ...simulation.snapshot().faults.map(({ text }) => text))
      if (action.kind !== 'send') continue
      const answer = simulation.why(action)
      const stages = simulation
        .journeys()
        .journeys.slice(-2)
        .flatMap((journey) => stagesOf(journey, texts.engine.trace))
      told.push(...conclusionOf(answer, texts.why.words), ...stages.map(({ row }) => row.text))
      told.push(...answer.legs.flatMap(({ decisions }) => decisions.map(({ text }) => text)))
    }
  }
  expect(new Set(told).size).toBeGreaterThan(300)
  expect(told.filter((text) => /undefined|\b(?!flannelette)[a-z]{2,} [a-z]{2,} /.test(text))).toEqual([])
})

it('shows the English text where a translation is missing', () => {
  const english = { copy: 'Copy', results: { works: 'works', fails: 'fails' } }
  expect(withFallback(english, { results: { fails: '失败' } })).toEqual({
    copy: 'Copy',
    results: { works: 'works', fails: '失败' },
  })
})
