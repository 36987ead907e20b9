# Generated from service/kubernetes/src/resources. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: weirsnapshots.weir.dev
spec:
  group: weir.dev
  names:
    categories:
    - weir
    kind: WeirSnapshot
    plural: weirsnapshots
    shortNames:
    - weirsnap
    singular: weirsnapshot
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.application
      name: Application
      type: string
    - jsonPath: .status.phase
      name: Status
      type: string
    - jsonPath: .status.version
      name: Version
      type: integer
    - jsonPath: .status.stateBytes
      name: Bytes
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A named snapshot of a WeirApplication, taken once.
        properties:
          spec:
            description: >-
              The application to take a snapshot of. The snapshot gets the name of this
              resource.
            properties:
              application:
                description: Name of a WeirApplication in the same namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              keep:
                description: "Keep the snapshot when this resource is deleted. Default: false."
                nullable: true
                type: boolean
            required:
            - application
            type: object
            x-kubernetes-validations:
            - message: application cannot be changed; create another WeirSnapshot
              rule: self.application == oldSelf.application
          status:
            nullable: true
            properties:
              conditions:
                description: Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
              observedGeneration:
                description: The generation that the conditions describe.
                format: int64
                nullable: true
                type: integer
              operation:
                description: ID of the operation that takes the snapshot, as shown by `weir app history`.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              path:
                description: The savepoint's directory.
                nullable: true
                type: string
              phase:
                description: A snapshot that has failed is not tried again.
                enum:
                - Pending
                - Creating
                - Ready
                - Failed
                - Deleted
                - null
                nullable: true
                type: string
              stateBytes:
                description: Size of the state.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
              version:
                description: The application version that the snapshot was taken of.
                format: int64
                minimum: 0.0
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: WeirSnapshot
        type: object
    served: true
    storage: true
    subresources:
      status: {}
