/** An item's place in a Fifo. */
export interface Link<T> {
  readonly item: T;
  previous: Link<T> | undefined;
  next: Link<T> | undefined;
}

/**
 * A queue that removes any item in constant time. Arrays and sets both get slower with their size
 * when they are emptied from the front.
 */
export class Fifo<T> {
  private head: Link<T> | undefined;
  private tail: Link<T> | undefined;

  get first(): T | undefined {
    return this.head?.item;
  }

  get last(): T | undefined {
    return this.tail?.item;
  }

  push(item: T): Link<T> {
    const link = { item, previous: this.tail, next: undefined };
    if (this.tail) this.tail.next = link;
    else this.head = link;
    return (this.tail = link);
  }

  shift(): T | undefined {
    const { head } = this;
    this.remove(head);
    return head?.item;
  }

  /** Returns the links of all items, oldest first. */
  links(): Link<T>[] {
    const links = [];
    for (let link = this.head; link; link = link.next) links.push(link);
    return links;
  }

  clear(): void {
    while (this.head) this.remove(this.head);
  }

  /** Returns whether an item is still in the queue. */
  has(link: Link<T>): boolean {
    return link.previous !== undefined || link === this.head;
  }

  /** Removes an item if it is still in the queue. */
  remove(link: Link<T> | undefined): void {
    if (!link || !this.has(link)) return;
    if (link.previous) link.previous.next = link.next;
    else this.head = link.next;
    if (link.next) link.next.previous = link.previous;
    else this.tail = link.previous;
    link.previous = link.next = undefined;
  }
}
