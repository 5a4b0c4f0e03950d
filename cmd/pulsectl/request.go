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
		Short: "Send one message and print the reply to it",
		Long: `Sends a request, waits for its reply in the topic --reply-to, and prints the reply's value.
After --timeout the request expires, and nobody gets it any more.`,
		Example:           `  pulsectl request prices --reply-to prices.replies --value sku-7 --timeout 2s`,
		Args:              oneArgument("TOPIC"),
		ValidArgsFunction: s.topicNames,
		RunE: func(cmd *cobra.Command, args []string) error {
			if replyTopic == "" {
				return usagef("--reply-to is missing: name the topic that takes the replies")
			}
			m := &pulsemq.Message{Topic: args[0], Value: []byte(value)}
			if cmd.Flags().Changed("key") {
				m.Key = []byte(key)
			}
			return s.printReply(cmd.Context(), m, replyTopic)
		},
	}
	cmd.Flags().StringVar(&replyTopic, "reply-to", "", "the `TOPIC` that takes the reply")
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
		return fmt.Errorf("no reply in %v: does a responder read topic %s?", s.timeout, m.Topic)
	} else if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.out, "%s\n", reply.Value)
	return err
}
