// Proves how one machine is restored, repaired, upgraded without a network, and given away. Each scenario has a file in
// recovery/, and can run alone:
//
//   npm run test:vm -- recovery.vm.ts -t stick
import { describe, it } from 'vitest'
import { timeFactor } from '../support/time-factor.ts'
import { badImages, checkBadImage } from './recovery/bad-image.ts'
import { checkErase } from './recovery/erase.ts'
import { InstalledMachine } from './recovery/installed-machine.ts'
import { checkMediumLeft } from './recovery/media-left.ts'
import { checkRestore } from './recovery/restore.ts'
import { checkRecovery } from './recovery/rotten-slots.ts'
import { checkSiteFolder } from './recovery/site-folder.ts'
import { checkStick } from './recovery/stick.ts'
import { isoOf } from './support/images.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { steppedLab } from './support/stepped-lab.ts'

describe.skipIf(isSkipped)(`an installed machine${skipNote}`, () => {
  const lab = steppedLab('recovery', () => ({ nodes: 1, iso: isoOf('a'), hasUsb: true }))
  const machine = new InstalledMachine(lab)

  it('restores a backup with new keys', async () => {
    await machine.switchOn()
    await checkRestore(lab)
  })

  // Any running machine will do, so it takes that of the restore.
  it('has an empty disk when it is given away', async () => {
    await machine.switchOn()
    await checkErase(lab)
  })

  it('takes a stick', async () => {
    await machine.reset()
    await machine.switchOn()
    await checkStick(lab)
  })

  it('starts its recovery when its slots have rotted, and is mended from there', async () => {
    await machine.reset()
    await checkRecovery(lab, machine.machineId)
  })
})

// These cannot begin with that disk: a bad image is staged before the first boot, and the others depend on the ISO that
// has installed the machine.
describe.skipIf(isSkipped)(`a new machine${skipNote}`, () => {
  it.each(badImages)('tries an image $what three times, and is back on the good one', (image) =>
    checkBadImage(image),
  )

  it('gets its partition table mended by a medium that was left in it', () => checkMediumLeft())

  it(
    'is installed and upgraded from one base, and learns a new image key',
    () => checkSiteFolder(),
    7_200_000 * timeFactor,
  )
})
