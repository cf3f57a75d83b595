// The view Leases: the scenes of the lease story, each with its words.
import { setHash, useHash } from '../../page/hooks.ts'
import { Prose, useTexts } from '../../page/language.tsx'
import { Guide } from './guide.tsx'
import { LeasePicture, leaseStory } from './lease-picture.tsx'
import { CHAPTERS, RENEW_MARGIN_HOURS } from './lease-story.ts'

export function LeasesView() {
  const chapter = CHAPTERS[Number(useHash().get('step')) - 1] ?? CHAPTERS[0]
  const turn = (index: number) => setHash({ step: `${index + 1}` })
  const { subnet, hoursLeft } = leaseStory().lease.leases.find(({ host }) => host === 'host3')!
  const chapters = useTexts().leases.chapters({ subnet, lifeHours: hoursLeft, marginHours: RENEW_MARGIN_HOURS })
  const titles = CHAPTERS.map((name) => chapters[name].title)
  return (
    <Guide titles={titles} index={CHAPTERS.indexOf(chapter)} picture={<LeasePicture chapter={chapter} />} onTurn={turn}>
      <p>
        <Prose text={chapters[chapter].text} />
      </p>
    </Guide>
  )
}
