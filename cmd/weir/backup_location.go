package main

import (
	"context"

	"github.com/spf13/pflag"

	"weir/node/admin/blob"
	"weir/node/admin/points"
)

// backupLocation holds the flags that say where a backup is, and how it is opened.
type backupLocation struct {
	location, keyFile string
	s3                blob.S3Options
}

// addFlags declares the flags. name is that of the one for the location, "to" or "from".
func (l *backupLocation) addFlags(flags *pflag.FlagSet, name string) {
	flags.StringVar(&l.location, name, "", "the backup: a `DIR` or s3://BUCKET/PREFIX")
	flags.StringVar(&l.keyFile, "key", "", "`FILE` with the key that encrypts the backup")
	flags.StringVar(&l.s3.Endpoint, "s3-endpoint", "", "`URL` of the S3 service (default: $AWS_ENDPOINT_URL)")
	flags.StringVar(&l.s3.Region, "s3-region", "", "region of the bucket (default: that of the endpoint, or $AWS_REGION)")
	flags.StringVar(&l.s3.Credentials, "s3-credentials", "env", "the only `SOURCE` of S3 credentials: env, file, file:PATH or role")
	flags.BoolVar(&l.s3.VirtualHosted, "s3-virtual-hosted", false, "address the bucket as BUCKET.HOST instead of HOST/BUCKET, as some services require")
	flags.BoolVar(&l.s3.SingleWriter, "s3-single-writer", false, "do without conditional writes, which some services lack; run only one writer")
	flags.DurationVar(&l.s3.Timeout, "s3-timeout", blob.DefaultTimeout, "time for one attempt of an S3 request")
}

// open opens the backup with a function such as points.Open or points.Create.
func (l *backupLocation) open(
	ctx context.Context, with func(context.Context, blob.Store, *points.Key) (*points.Repository, error),
) (*points.Repository, error) {
	key, err := points.ReadKey(l.keyFile)
	if err != nil {
		return nil, err
	}
	store, err := blob.Open(l.location, &l.s3)
	if err != nil {
		return nil, err
	}
	return with(ctx, store, key)
}
