package io.pulsemq.samples.orders;

record Order(String id, String customer, long cents) {}
