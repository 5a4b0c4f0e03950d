package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

func newRequest(s *session) *cobra.Command {
	var replyTopic, key, value string
	cmd := &cobra.Command{
		Use:   "request TOPIC",
		Short: "Send a request and print the reply",
		Long: `Sends a request, waits for the reply on the --reply-to topic, and prints the reply's
value. The request expires after --timeout and is not delivered after that.`,
		Example:           `  pulsectl request prices --reply-to prices.replies --value sku-7 --timeout 2s`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if replyTopic == "" {
				return usagef("--reply-to is required: specify the topic that receives the reply")
			}
			m := &pulsemq.Message{Topic: args[0], Value: []byte(value)}
			if cmd.Flags().Changed("key") {
				m.Key = []byte(key)
			}
			return s.printReply(cmd.Context(), m, replyTopic)
		},
	}
	cmd.Flags().StringVar(&replyTopic, "reply-to", "", "`TOPIC` that receives the reply (required)")
	cmd.Flags().StringVarP(&key, "key", "k", "", "key of the request")
	cmd.Flags().StringVar(&value, "value", "", "value of the request")
	return cmd
}

func (s *session) printReply(ctx context.Context, m *pulsemq.Message, replyTopic string) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	requester, err := client.NewRequester(ctx, replyTopic)
	if err != nil {
		return err
	}
	defer requester.Close()
	reply, err := requester.Request(ctx, m)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no reply within %v; check that a responder is consuming topic %s", s.timeout, m.Topic)
	} else if err != nil {
		return err
	}
	text := string(reply.Value)
	if isTerminal(s.out) {
		text = forTerminal(reply.Value)
	}
	_, err = fmt.Fprintln(s.out, text)
	return err
}
