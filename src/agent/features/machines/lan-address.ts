import { isInSubnet } from '../../../core/addresses/lan.ts'
import type { LanCard, LanLinks, LanSetting } from '../../../core/model/machine-ports.ts'
import { sameData } from '../../../core/model/same-data.ts'
import type { LanSpec } from '../../../core/model/spec.ts'
import { type ConditionDraft, draft } from '../../../core/status/condition-log.ts'
import type { Controller } from '../../runtime/controller.ts'

/** How often it looks for another device with the address. */
const probeEveryMs = 30_000

/** networkd is given this long. */
const appliedWithinMs = 20_000

export interface LanAddressInit {
  /** Undefined: the site has no range, or the node is not in the plan. `address`: undefined if the range is full. */
  readonly wanted: () => { readonly lan: LanSpec; readonly address: string | undefined } | undefined
  readonly open: (() => Promise<LanLinks>) | undefined
  /** The multiaddrs of the connected peers. */
  readonly endpoints: () => readonly string[]
  /** They come and go, and say nothing about the card's network. */
  readonly virtualIps?: readonly string[]
  readonly now: () => number
}

/** Gives a card the address from the plan, while no other device has it. Link-local addresses always stay. */
export class LanAddress implements Controller {
  readonly name = 'lan-address'
  readonly everyMs = 2_000
  readonly #init: LanAddressInit
  #links: LanLinks | undefined
  #probed: { readonly subject: string; readonly at: number; readonly holder: string | undefined } | undefined
  #setAt: number | undefined
  condition: ConditionDraft | undefined

  constructor(init: LanAddressInit) {
    this.#init = init
  }

  /** @param hasSetting an earlier agent process of this boot has set an address */
  async start(hasSetting: boolean): Promise<void> {
    if (hasSetting) this.#links = await this.#init.open?.()
  }

  async reconcile(): Promise<void> {
    this.condition = await this.#step()
  }

  async #step(): Promise<ConditionDraft | undefined> {
    const { wanted, open, now } = this.#init
    const { lan, address } = wanted() ?? {}
    if (lan === undefined) return this.#release(undefined)
    if (open === undefined)
      return draft('LanAddress', 'unknown', 'NotManaged', '`muster.lan` has no effect without the muster OS.')
    const links = (this.#links ??= await open())
    if (address === undefined) {
      const message = `The range ${lan.addresses} has no free address for this node.`
      const hint = 'Enlarge `muster.lan.addresses`, or free one with `muster node remove`.'
      return this.#release(draft('LanAddress', 'false', 'RangeFull', message, hint))
    }
    const current = links.current()
    const card = this.#choose(links.cards(), lan, current)
    if (card === undefined)
      return draft('LanAddress', 'unknown', 'NoCable', `No wired card is connected for ${address}.`)
    const others = card.addresses.filter(
      (each) => each !== current?.address && !this.#init.virtualIps?.includes(each),
    )
    if (others.length > 0 && !others.some((each) => isInSubnet(lan, each))) {
      const message = `This node is on another network (${others[0]}), so it does not take ${address}.`
      return this.#release(draft('LanAddress', 'unknown', 'OtherNetwork', message))
    }
    const holder = await this.#holderOf(links, address, card)
    if (holder !== undefined) {
      const message = `The device ${holder} uses ${address}, so this node does without that address.`
      const hint = 'Give that device another address, or change `muster.lan.addresses`.'
      return this.#release(draft('LanAddress', 'false', 'Taken', message, hint))
    }
    const setting = { mac: card.mac, address, prefix: lan.prefix, gateway: lan.gateway, dns: lan.dns }
    if (this.#setAt === undefined || !sameData(setting, current)) {
      this.#setAt = undefined
      await links.set(setting)
      this.#setAt = now()
    }
    if (links.cards().some(({ addresses }) => addresses.includes(address))) {
      this.#setAt = now()
      return draft('LanAddress', 'true', 'Assigned', `${card.name} has ${address}/${lan.prefix}.`)
    }
    if (now() - this.#setAt < appliedWithinMs)
      return draft('LanAddress', 'unknown', 'Pending', `${card.name} is about to get ${address}.`)
    const hint = 'Remove the file in /etc/systemd/network that the configuration writes for this card.'
    return draft(
      'LanAddress',
      'false',
      'NotApplied',
      `networkd has not given ${address} to ${card.name}.`,
      hint,
    )
  }

  async #release(condition: ConditionDraft | undefined): Promise<ConditionDraft | undefined> {
    if (this.#links?.current() !== undefined) await this.#links.set(undefined)
    return condition
  }

  /** A card that leads to the peers comes before one that only has a cable, such as one to a printer. */
  #choose(cards: readonly LanCard[], lan: LanSpec, current: LanSetting | undefined): LanCard | undefined {
    const endpoints = this.#init.endpoints()
    const connected = cards.filter(({ hasCarrier }) => hasCarrier)
    const toPeers = connected.filter(({ name }) =>
      endpoints.some((each) => each.includes(`/ip6zone/${name}/`)),
    )
    const choices = toPeers.length > 0 ? toPeers : connected
    const isOnLan = ({ mac, addresses }: LanCard): boolean =>
      addresses.some((each) => isInSubnet(lan, each) && (mac !== current?.mac || each !== current.address))
    return (
      connected.find(isOnLan) ??
      choices.find(({ mac }) => mac === current?.mac) ??
      choices.find(({ addresses }) => addresses.length === 0) ??
      choices[0]
    )
  }

  async #holderOf(links: LanLinks, address: string, card: LanCard): Promise<string | undefined> {
    const [subject, at] = [`${card.mac} ${address}`, this.#init.now()]
    if (this.#probed?.subject !== subject || at - this.#probed.at >= probeEveryMs)
      this.#probed = { subject, at, holder: await links.holderOf(address, card) }
    return this.#probed.holder
  }
}
