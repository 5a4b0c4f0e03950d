package io.pulsemq.samples.orders;

record Payment(String orderId, long cents) {}
