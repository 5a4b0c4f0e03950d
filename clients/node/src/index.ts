// The classes are exported as values so that test tools can mock them.
export {
  Admin,
  type AlterOptions,
  type CreateQueueOptions,
  type GroupOffset,
  type TopicOptions,
} from './admin.js';
export { Client, connect } from './client.js';
export { Consumer } from './consume/consumer.js';
export { GroupConsumer } from './consume/group.js';
export type { HandlerContext } from './consume/handlers.js';
export * from './errors.js';
export type * from './options.js';
export type { Delivery } from './produce/delivery.js';
export { Producer } from './produce/producer.js';
export { TypedProducer } from './produce/typed.js';
export { QueueConsumer } from './queue/consumer.js';
export type { JobQuery, JobStatus } from './queue/find.js';
export { QueueMessage } from './queue/message.js';
export type * from './records/record.js';
export { Requester } from './reply/requester.js';
export type { Respond } from './reply/responder.js';
export type * from './scheduler.js';
export { decode, json, type Serializer } from './serializer.js';
export { Transaction } from './transaction/transaction.js';
