export { type Mapped, PortMapper } from './port-mapper.ts'
export { type PortMappingOffer, probePortMapping } from './probe.ts'
