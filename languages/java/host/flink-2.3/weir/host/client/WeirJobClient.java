package weir.host.client;

import java.util.concurrent.CompletableFuture;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationRequestGateway;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import org.apache.flink.streaming.api.graph.StreamingJobGraphGenerator;
import weir.host.runtime.LocalJobs;

/** The client of a job on Weir. */
public final class WeirJobClient extends AbstractJobClient implements CoordinationRequestGateway {
  WeirJobClient(Session session, String id, LocalJobs.Loan loan) {
    super(session, id, loan);
  }

  @Override
  public CompletableFuture<CoordinationResponse> sendCoordinationRequest(
      String uid, CoordinationRequest request) {
    return coordinate(StreamingJobGraphGenerator.generateOperatorID(uid), request);
  }
}
