"""A small shop with a billing consumer group and an email queue that retries and dead-letters.

python examples/shop.py mq://localhost:9090
"""

import asyncio
import sys

import pulsemq

ORDERS = {"anna": "two chairs", "bert": "a table"}


async def bill(client: pulsemq.Client, producer: pulsemq.Producer) -> None:
    async def handle(order: pulsemq.Record) -> None:
        print("billed", (order.key or b"").decode(), "for", (order.value or b"").decode())
        await producer.send("emails", order.key)
        if order.offset == len(ORDERS) - 1:  # a real service would keep running
            await billing.close()

    async with client.group_consumer("billing", "orders") as billing:
        await billing.handle(handle)


async def mail(client: pulsemq.Client, known: set[str], deliveries: int) -> None:
    async with client.queue_consumer("mailers", "emails") as emails:
        async for message in emails:
            customer = (message.value or b"").decode()
            if customer not in known:
                await message.reject("no such address")
            elif customer == "anna" and message.attempt == 1:
                await message.nack(0.1, "mail server is busy")
            else:
                print("mailed", customer, "in attempt", message.attempt)
                await message.ack()
            if not (deliveries := deliveries - 1):
                break


async def main(brokers: str) -> None:
    async with await pulsemq.connect(brokers) as client:
        await client.admin.create_topic("orders", 1)
        await client.admin.create_topic("emails.dead", 1)
        await client.admin.create_topic("emails", 1, config={"dead.letter.topic": "emails.dead"})
        producer = client.producer()
        for customer, goods in ORDERS.items():
            await producer.send("orders", goods, key=customer)
        await bill(client, producer)
        await mail(client, {"anna"}, deliveries=3)

        letter = await anext(client.consumer("emails.dead"))
        await client.admin.replay_dead_letter(letter.topic, letter.partition, letter.offset)
        print("replayed the email to", (letter.value or b"").decode())
        await mail(client, {"anna", "bert"}, deliveries=1)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
