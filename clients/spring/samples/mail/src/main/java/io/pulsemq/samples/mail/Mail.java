package io.pulsemq.samples.mail;

record Mail(long id, String text) {}
