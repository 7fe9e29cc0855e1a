export { runForwarder } from '../components/forwarder.ts'
