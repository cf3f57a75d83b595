// The view Leases: the scenes of the lease story, each with its words.
import { Prose, useTexts } from '../../page/language.tsx'
import { Guide, usePageNumber } from './guide.tsx'
import { LeasePicture, leaseStory } from './lease-picture.tsx'
import { CHAPTERS, RENEW_MARGIN_HOURS } from './lease-story.ts'

export function LeasesView() {
  const [index, turn] = usePageNumber('step', CHAPTERS.length)
  const { subnet, hoursLeft } = leaseStory().lease.leases.find(({ host }) => host === 'host3')!
  const chapters = useTexts().leases.chapters({ subnet, lifeHours: hoursLeft, marginHours: RENEW_MARGIN_HOURS })
  const chapter = CHAPTERS[index]!
  const titles = CHAPTERS.map((name) => chapters[name].title)
  return (
    <Guide titles={titles} index={index} picture={<LeasePicture chapter={chapter} />} onTurn={turn}>
      <p>
        <Prose text={chapters[chapter].text} />
      </p>
    </Guide>
  )
}
